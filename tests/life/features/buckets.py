"""The bucket `again` is deleted and made again, and settings reach every node of a mirror."""

from tests.life import s3_users
from tests.life.feature_kit import client_episode, episode, only_if, step, until_rest
from tests.life.features import busy_clients, multipart
from tests.life.model import Place
from tests.life.s3_users import ACCOUNTS, TAGS, Buckets, ask, balanced

AGAIN = Place("again", "")
SETTINGS = {
    "plain": ("tagging", "lifecycle"),
    "versions": ("versioning", "object-lock"),
    "sealed": ("encryption",),
}


def _empty_and_delete(life, node):
    busy_clients.stop_all(life)
    multipart.abort_all(life, node, AGAIN.bucket)
    for place in s3_users.places_in(life, node, AGAIN.bucket):
        s3_users.delete_object(life, node, place)
    only_if(ask(life, node, "DELETE", AGAIN))


@step
def delete_bucket(life, via):
    life.disturb()
    _empty_and_delete(life, balanced(life, via))


@step
def remake_bucket(life, via, account):
    """It gets another owner only while all nodes can hear of that."""
    _empty_and_delete(life, balanced(life, via))
    if life.is_calm:
        life.state(Buckets).owners[AGAIN.bucket] = account
    if not ask(life, balanced(life, via + 1), "PUT", AGAIN):
        life.disturb()


@step
def tag_bucket(life, site):
    document = TAGS.format(life.step_count).encode()
    only_if(site is life.main or life.installation.link == "mirror")
    ask(life, site.admin, "PUT", Place("plain", ""), {"tagging": ""}, body=document)


@until_rest
def the_bucket_has_an_owner(life):
    """After a restore, it may be the former one."""
    node = life.main.admin
    statuses = {one: ask(life, one, "HEAD", AGAIN).status for one in life.mirrored_nodes}
    if len(set(statuses.values())) > 1:
        yield f"unequal buckets: {statuses}"
    if statuses[node] == 200:
        return
    if owners := [one for one in ACCOUNTS if node.s3(one, "HEAD", "/again")]:
        [life.state(Buckets).owners[AGAIN.bucket]] = owners
    else:
        # A fail-over may have ended meanwhile.
        replies = [str(ask(life, site.admin, "PUT", AGAIN)) for site in life.sites]
        yield f"no bucket: {replies}"


def unequal_settings(life):
    nodes = life.mirrored_nodes
    for bucket, names in SETTINGS.items() if nodes[1:] else ():
        for name in names:
            replies = [ask(life, node, "GET", Place(bucket, ""), {name: ""}) for node in nodes]
            if len(found := {reply.body if reply else None for reply in replies}) > 1:
                yield f"settings: {nodes} have {found} for {bucket}"


@episode(weight=4)
def a_bucket_is_made_again(lot):
    remake = f"remake_bucket {lot.number(5)} {lot.one(*ACCOUNTS)}"
    return [
        lot.one(remake, remake, f"delete_bucket {lot.number(5)}"),
        f"{lot.one('put', 'upload')} 2 again c same",
    ]


@client_episode()
def tagging(lot):
    return [f"tag_bucket {lot.site()}"]
