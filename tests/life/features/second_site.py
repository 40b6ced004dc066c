"""A standby, or rules that copy to another region: fail-overs, pauses, and a lost site."""

from tests.life import s3_users
from tests.life.feature_kit import (
    advice,
    after_accidents,
    at_rest,
    early_step,
    episode,
    must,
    only_if,
    step,
    until_rest,
)
from tests.life.features import busy_clients, members, multipart
from tests.life.model import Place
from tests.life.s3_users import Buckets, ask, listing

RULED_BUCKETS = ("plain", "versions")


def has_mirror(installation):
    return installation.link == "mirror"


def has_link(installation):
    return installation.link != "none"


def connect(life):
    if has_mirror(life.installation):
        must(_invite(life.main, life.other(life.main)))
    elif has_link(life.installation):
        east, west = life.sites
        must(west.admin.post("regions/pair", token=east.admin.post("regions/invite")["token"]))
        for site in life.sites:
            path = f"regions/{life.other(site).region}/"
            must(site.admin.rest("PATCH", path, has_same_accounts=True))
            must(site.admin.rest("PUT", f"{path}shares", shares=["users"]))
        life.wait(2)
        for bucket in RULED_BUCKETS:
            create_rule(life, bucket)


def create_rule(life, bucket):
    deletes = {"delete_markers": True, "version_deletes": True, "expiries": True}
    region = life.other(life.main).region
    must(life.main.admin.post("rules/", name=bucket, bucket=bucket, region=region, **deletes))


def _invite(host, guest):
    invitation = host.admin.post("mirrors/invite")
    return invitation and guest.admin.post("mirrors/join", token=invitation["token"])


def _copied_buckets(life):
    link = life.installation.link
    return {"mirror": life.state(Buckets).owners, "rules": RULED_BUCKETS, "none": ()}[link]


def _rule_of(life, bucket):
    return f"{bucket}@{life.other(life.main).region}" if has_mirror(life.installation) else bucket


@step
def fail_over(life, how):
    standby = life.other(life.main)
    only_if(has_mirror(life.installation) and not life.procedures.keys() & set(life.sites))
    life.disturb()
    multipart.forget_all(life)
    if how == "handed":
        only_if(life.main.admin.post("failover/hand-over"))
        return
    only_if(standby.admin.post("failover/promote", region=standby.region, force=how == "forced"))
    if how == "forced":
        life.main = standby


@step
def cancel_failover(life):
    only_if(life.other(life.main).admin.post("failover/cancel"))


@step
def put_at_standby(life, bucket, key):
    """It takes the write only if it has not heard of a fail-over."""
    only_if(has_mirror(life.installation))
    body, node = s3_users.new_body(life, bucket, "small"), life.other(life.main).admin
    reply = s3_users.put_object(life, node, Place(bucket, key), body)
    assert not (reply and life.is_calm), "two mains: the standby takes a write"


@step
def pause(life, what):
    site, region = life.main, life.other(life.main).region
    paths = {"all": "replication/{}", "region": f"regions/{region}/{{}}"}
    path = paths.get(what) or f"rules/{_rule_of(life, what)}/{{}}/"
    life.state(Pauses).append((site, path))
    site.admin.post(path.format("pause"))


class Pauses(list):
    """None is forgotten: a restore may bring it back."""


@after_accidents
def resume(life):
    for site, path in reversed(life.state(Pauses)):
        site.admin.post(path.format("resume"))


@step
def compare_sites(life):
    only_if(life.main.admin.post("failover/compare"))


@early_step
def drill(life):
    only_if(
        life.is_calm
        and not life.procedures
        and not life.state(Pauses)
        and life.main.admin.post("drills")
    )
    life.wait(3)


@advice("drill_failed")
def drill_again(life, node):
    only_if(not life.procedures and life.main.admin.post("drills"))
    life.wait(3)


@early_step
def undo_deletes(life):
    """The standby brings back what clients have deleted."""
    only_if(life.is_calm and has_mirror(life.installation) and not life.state(Pauses))
    place, main, standby = Place("plain", "b"), life.main.admin, life.other(life.main).admin
    body = only_if(life.model.is_settled(place) and s3_users.read_object(life, main, place))
    busy_clients.stop_all(life)
    must(s3_users.delete_object(life, main, place))
    only_if(life.wait_until(lambda: s3_users.read_object(life, standby, place) is None))
    for other in [one for one in life.model.places if one.bucket == place.bucket]:
        life.model.reopen(other)
    undone = set()

    def is_back():
        # A new wave is listed once the worker has counted it.
        for wave in standby.rows(f"held-deletes/?bucket={place.bucket}"):
            if wave["name"] not in undone:
                undone.add(wave["name"])
                standby.post(f"held-deletes/{wave['name']}/reject/")
        return s3_users.read_object(life, main, place)

    assert life.wait_until(is_back), f"unrestorable: {place} with {body} from the standby"


def lose_site(life, site):
    """Return the sizes of its first node's disks."""
    busy_clients.stop_all(life)
    life.rely_on_copies()
    multipart.forget_all(life)
    site.cluster_secret = ""
    sizes = [bay.drive.size_mib for bay in site.nodes[0].disks]
    for node in list(site.nodes):
        members.discard(life, node)
        life.state(members.Lost).append(node)
    return sizes


@step
def rebuild_site(life, site):
    survivor = life.other(site)
    only_if(has_mirror(life.installation) and members.is_steady(life, survivor))
    members.start_region(life, site, lose_site(life, site))
    life.main = survivor
    life.begin_procedure(site, lambda: take_over_and_invite(life, survivor, site))


def take_over_and_invite(life, survivor, site):
    if _main_region(life, survivor) != survivor.region:
        only_if(survivor.admin.post("failover/promote", region=survivor.region, force=True))
    life.main = survivor
    return _invite(survivor, site)


def _main_region(life, site):
    return site.admin.get(f"mirrors/{life.other(site).region}").get("main_region", "")


@advice("held_deletes", "bucket_removal_held", "weakening_held")
def agree_to_what_is_held(life, node):
    for wave in node.rows("held-deletes/?state=held"):
        node.post(f"held-deletes/{wave['name']}/release/")
    for change in node.rows("held-changes/"):
        path = f"held-changes/{change['id']}/approve/"
        # A login that both sites have may not approve.
        if change["state"] == "waiting" and node.post(path).status == 403:
            node.command("held-changes", "approve", change["id"])


@advice("open_conflicts", "set_aside_writes")
def dismiss_conflicts(life, node):
    for conflict in node.rows("conflicts/"):
        node.post(f"conflicts/{conflict['identity']}/dismiss/")


@advice("region_runs_twice")
def choose_the_running_instance(life, node):
    for one in node.get("instances").get("instances"):
        if one["state"] in ("own", "followed"):
            node.post("instances/choose", region=one["region"], instance=one["instance"])


@advice("mirror_terms_old")
def offer_the_present_terms(life, node):
    other = life.other(node.site)
    is_origin = only_if(node.get(f"mirrors/{other.region}"))["origin"] == node.site.region
    _invite(*((node.site, other) if is_origin else (other, node.site)))


@advice("parked")
def retry_parked(life, node):
    for one in node.get("failures").get("failures"):
        node.post(
            "failures/retry", **{name: one[name] for name in ("cause", "kind", "destination")}
        )


def reasons_against_sync(nodes):
    for node in nodes:
        links = [one for one in node.get("cluster/sync").get("links") if one["kind"] == "region"]
        links = [one for one in links if "provider" not in one.values()]
        if not (links and links[0]["is_in_sync"]):
            yield f"never in sync: {node} says {links and links[0]['reasons']}"


@step
def test_sync_claim(life):
    """Nothing that the other site lacks is called copied."""
    only_if(all(site.serving == site.nodes and not site.has_lost_a_store for site in life.sites))
    busy_clients.stop_all(life)
    node, other = life.main.admin, life.other(life.main)
    rows = {row for row in listing(life, node, "versions") or () if row.size}
    is_in_sync = not any(reasons_against_sync(life.main.nodes))
    heads = {row.place: ask(life, node, "HEAD", row.place).headers for row in sorted(rows)}
    there = {row.place for one in other.nodes for row in only_if(listing(life, one, "versions"))}
    for place in sorted(heads.keys() - there):
        is_claimed = is_in_sync or heads[place].get("x-amz-replication-status") == "COMPLETED"
        is_deleted = None in life.model.possible(place)
        assert is_deleted or not is_claimed, f"too good: {node} says that {other} has {place}"


@until_rest
def the_sites_agree(life):
    if has_mirror(life.installation):
        plans = [site.admin.get("failover").get("mirror") or {} for site in life.sites]
        mains = [one for one in life.sites if all(p.get("main_site") == one.region for p in plans)]
        if not mains or any(plan["status"].startswith("Moving") for plan in plans):
            yield f"fail-over: the sites say {plans}"
        if mains != [life.main]:
            multipart.forget_all(life)
        [life.main] = mains
        yield from reasons_against_sync([life.other(life.main).admin])
    for bucket in _copied_buckets(life):
        east, west = (listing(life, site.admin, bucket) or set() for site in life.sites)
        if east != west:
            yield f"unequal sites: only east has {east - west}, only west {west - east}"
    if has_link(life.installation):
        yield from reasons_against_sync([life.main.admin])


@at_rest
def the_other_site_reads_every_object(life):
    for place in filter(life.model.is_settled, life.model.places):
        if place.bucket in _copied_buckets(life):
            node = life.other(life.main).nodes[-1]
            s3_users.require_possible(life, node, place, s3_users.read_object(life, node, place))


@episode(has_mirror, weight=5)
def a_planned_failover(lot):
    begin = f"fail_over {lot.one('planned', 'planned', 'handed')}"
    return [begin, lot.one(lot.pause(), "cancel_failover"), "put_at_standby plain a"]


@episode(has_mirror, weight=5)
def a_forced_failover(lot):
    cause = lot.one("cut_off east", "lose_power east", "wait 1")
    return [cause, "fail_over forced", f"put_at_standby {lot.one(*Buckets().owners)} a"]


@episode(has_mirror, weight=5)
def a_site_is_lost(lot):
    return [f"rebuild_site {lot.site()}", lot.pause(), *members.perhaps_a_return(lot)]


@episode(has_link, weight=4)
def copying_is_held_up(lot):
    cause = lot.one("pause all", "pause region", "pause versions", "cut_off east")
    return [cause, "put 1 versions d small", lot.pause(), "test_sync_claim"]


@episode(has_mirror, weight=2)
def the_standby_is_tried(_):
    return ["drill", "put_at_standby plain a", "compare_sites"]


@episode(has_mirror, weight=2)
def deletes_are_undone(_):
    return ["undo_deletes"]
