"""Lets starting nodes ask each other whether their region has its first login and access key.

A new region (cluster) needs two *credentials*: a login for the admin, and an S3 access key. When
several empty nodes start together, exactly one of them should generate and print each credential.
So `rs3gw.start` collects a `Report` from every node with `ask_region`, and `core.first_creator`
chooses the creator from these reports. The nodes find each other through their *seeds*, the
addresses of other nodes in their settings.

For each credential, a report gives the node's state, which is called a `Holding`:

- `NONE`: The node has no such credential, and does not offer to create one.
- `AWAITED`: The node has no such credential, and will create one if the node is chosen.
- `PRESENT`: The node has such a credential.
- `CREATED`: The node has such a credential, and was the creator of the first one.

A node remembers `AWAITED` and `CREATED` as empty marker files in its data directory, such as
`.first-login-awaited` and `.first-key-created`.
"""

from dataclasses import asdict
from functools import partial
from pathlib import Path

from django.conf import settings
from django.contrib.auth.models import User

from cluster import conf, last_members
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, JSON_OBJECT, Endpoint, call_many
from cluster.transport import PeerClient
from rs3gw.common import identity, json_codec, path_checks
from rs3gw.common.private_file import write_durably
from rs3gw.s3.accounts.account_registers import KEYS
from rs3gw.s3.accounts.core.first_creator import Credential, Holding, Report
from rs3gw.s3.models import AccessKey
from rs3gw.shared_people.people_registers import PEOPLE

#: Answers whether this node has or awaits the region's first login and access key, and its seeds.
FIRST_CREDENTIALS = Endpoint(
    "GET",
    "/_cluster/first-credentials",
    request=EMPTY,
    # The answer is a `Report`. It is sent as a JSON object (`asdict`), and decoded on arrival.
    answer=JSON_OBJECT.converted(partial(json_codec.decode, Report), asdict),
    timeout_seconds=5.0,
)


def _marker_file(credential: Credential, holding: Holding) -> Path:
    """Return the path of the marker file for a credential in a given state."""
    return Path(settings.RS3GW_DATA_DIR, f".first-{credential}-{holding}")


def is_awaited(credential: Credential) -> bool:
    """Return whether this node is waiting to learn if it should create the credential."""
    return path_checks.exists(_marker_file(credential, Holding.AWAITED))


def begin_waiting(credential: Credential) -> None:
    """Record that this node will create the credential if the region is new and chooses it."""
    if not is_awaited(credential):
        write_durably(_marker_file(credential, Holding.AWAITED), "")


def end_waiting(credential: Credential) -> None:
    """Record that this node no longer waits to create the credential."""
    _marker_file(credential, Holding.AWAITED).unlink(missing_ok=True)


def record_creation(credential: Credential) -> None:
    """Record that this node is the credential's creator. Outside a cluster, do nothing.

    Other nodes can then tell the operator in which node's output to find the credential. This may
    be called just before the creation, because the record counts only once the credential exists.
    """
    is_in_cluster = conf.is_enabled()
    if is_in_cluster:
        write_durably(_marker_file(credential, Holding.CREATED), "")


def _holding(credential: Credential) -> Holding:
    """Return this node's state for a credential, from its database and its marker files."""
    # Read the marker file before the database. A creator first stores the credential and then
    # removes the marker. So a reader that began with the database could miss both, and wrongly
    # report `NONE`.
    was_awaited = is_awaited(credential)
    # Look in this node's own tables, and in the records that the nodes replicate (`PEOPLE`,
    # `KEYS`).
    if credential is Credential.LOGIN:
        exists = User.objects.exists() or PEOPLE.exists()
    else:
        exists = AccessKey.objects.exists() or KEYS.exists()
    if exists:
        is_creator = path_checks.exists(_marker_file(credential, Holding.CREATED))
        return Holding.CREATED if is_creator else Holding.PRESENT
    return Holding.AWAITED if was_awaited else Holding.NONE


def own_report() -> Report:
    """Return this node's address, its seeds, and its state for both credentials."""
    config = conf.cluster_config()
    return Report(
        node_id=identity.load().node_id,
        address=config.advertise_addr,
        seeds=list(config.other_seeds()),
        login=_holding(Credential.LOGIN),
        key=_holding(Credential.KEY),
    )


@serve(FIRST_CREDENTIALS)
def handle_request(caller: Caller, request: None) -> Report:
    """Answer another node's request for this node's report."""
    return own_report()


def ask_region() -> dict[str, Report | None]:
    """Collect the reports of all nodes that can be found, by the address that was asked.

    The search starts with this node's seeds and the last known members of the region, and goes on
    to the seeds that the answers name. None stands for an address that has not answered.
    """
    answers: dict[str, Report | None] = {}
    unasked = {*conf.cluster_config().other_seeds(), *last_members.addresses()}
    while unasked:
        # The request has no body. The replies are keyed by the address that was asked.
        replies = call_many(map(PeerClient, unasked), FIRST_CREDENTIALS, None)
        answers |= {address: replies.answers.get(address) for address in unasked}
        seeds = {seed for report in replies.answers.values() for seed in report.seeds}
        unasked = seeds - answers.keys()
    return answers
