"""Snapshots of a site's machines are put back. The other site has all that was written since."""

from contextlib import suppress

from tests.life import s3_users
from tests.life.feature_kit import NotNow, early_step, episode, only_if
from tests.life.features import access, busy_clients, members, objects, outages, second_site
from tests.life.model import Place

PLACES = [Place(bucket, key) for bucket in second_site.RULED_BUCKETS for key in "ad"]


def _is_in_sync(life):
    return life.wait_until(lambda: not any(second_site.reasons_against_sync(life.main.nodes)))


def _snapshots(site):
    found = {}
    for node in site.nodes:
        with node.held_still():
            found |= {
                bay: bay.drive.snapshot() for bay in (node.system, node.database, *node.disks)
            }
    return found


@early_step
def roll_back_site(life, site, partner):
    """The other site is `reachable` or `cut_off` at the start. The model excuses nothing."""
    only_if(second_site.has_link(life.installation) and life.is_calm and not life.procedures)
    only_if(not life.state(second_site.Pauses))
    only_if(all(members.is_steady(life, one) for one in life.sites))
    busy_clients.stop_all(life)
    only_if(_is_in_sync(life))
    snapshots = _snapshots(site)
    objects.put(life, 1, "plain", "d", "large")
    objects.put(life, 2, "versions", "a", "small")
    objects.delete(life, 3, "plain", "a")
    with suppress(NotNow):
        access.revoke(life, "key", "disable")
    # What a status says is up to a few seconds old.
    life.wait(2)
    only_if(_is_in_sync(life))

    life.disturb()
    for node in site.nodes:
        node.power_off()
    for bay, snapshot in snapshots.items():
        bay.drive.roll_back_to(snapshot)
    if partner == "cut_off":
        outages.cut_off(life, site)
    for node in site.nodes:
        node.start()
    # Until then, it has only the other site's copies of some objects.
    site.spare_disks = site.spare_nodes = 0
    for place in PLACES if partner == "reachable" and not site.nodes[1:] else ():
        found = s3_users.read_object(life, site.nodes[0], place)
        if getattr(found, "status", 0) != 503:
            s3_users.require_possible(life, site.nodes[0], place, found)


@episode(second_site.has_link, weight=6)
def a_site_is_rolled_back(lot):
    roll_back = f"roll_back_site {lot.site()} {lot.one('reachable', 'reachable', 'cut_off')}"
    return ["grant key", roll_back, lot.pause(), "put 1 plain b small"]
