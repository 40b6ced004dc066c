"""A site begins as one node without cluster mode, and gets disks, neighbours and a second site."""

from dataclasses import replace

from tests.life.feature_kit import at_start, must, only_if, step
from tests.life.features import access, members, second_site, ways_in
from tests.life.features.named_keys import KEYS
from tests.life.living import new_site
from tests.life.model import Place
from tests.life.s3_users import ask

SSE_S3 = b"""<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
<SSEAlgorithm>AES256</SSEAlgorithm>
</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"""


@at_start
def encrypt_with_the_nodes_own_key(life):
    """Turn SSE-S3 on for the bucket `sealed` of a lone node, unless the bucket gets a named key."""
    if life.installation.way in ways_in.LONE_WAYS and not life.installation.has(KEYS):
        must(
            ask(life, life.main.admin, "PUT", Place("sealed", ""), {"encryption": ""}, body=SSE_S3)
        )


@step
def add_site(life, link, nodes):
    """Set up the site `west` with such nodes, and link it by a `mirror` or by `rules`."""
    only_if(life.installation.link == "none" and life.is_calm and not life.procedures)
    ways_in.enter_cluster_mode(life, life.main)
    life.installation = replace(life.installation, link=link, west=str(nodes))
    life.sites.append(west := new_site("west"))
    members.build_site(life, west)
    second_site.connect(life)


def first_node_of(installation):
    """Return the installation that grows into this one."""
    return replace(installation, east=installation.east.partition(",")[0], west="none", link="none")


def lines_before_growth(lot):
    """Yield what gives a lone node secrets of its own, besides those of the first day."""
    for kind in lot.rng.sample(sorted(access.KINDS), 3):
        yield f"grant {kind}"
    yield from lot.client_lines(3)


def growth_lines(lot):
    """Yield the steps from `first_node_of` the lot's installation to all of it, in any order."""
    installation = lot.installation
    changes = [f"add_node east {disks}" for disks in installation.east.split(",")[1:]]
    if installation.link != "none":
        changes.append(f"add_site {installation.link} {installation.west}")
    if not changes or lot.one(True, False, False):
        changes.append(f"add_disk east-1 {lot.disks(1)}")
    for line in lot.rng.sample(changes, len(changes)):
        yield from (f"start_client {lot.number()}", line, *lot.client_lines(2), "recover")
    if installation.protection:
        yield f"protect east {installation.protection} pieces"
    yield from ("use_grants", "back_up", "rehearse", "recover")
