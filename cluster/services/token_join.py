"""Joins a region with a token, from a new node that has no cluster secret.

It polls the seed nodes until one sends the secret or refuses permanently.
"""

import contextlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from http import HTTPStatus

from django.conf import settings
from django.db import DatabaseError, connection

from cluster import conf
from cluster.core.token_states import fingerprint_of, parse_token, region_and_seeds
from cluster.errors import BrokenAnswer
from cluster.models import Node
from cluster.rpc import call
from cluster.rpc.membership_endpoints import INTRODUCE
from cluster.services import join_notices, join_tokens, secret_handover
from cluster.services.errors import ClusterConflict, TokenRefused
from cluster.transport import PeerClient, PeerError, PeerRefused
from rs3gw.common import clock, identity
from rs3gw.common.environment import env, join_grant
from rs3gw.common.environment.join_grant import Grant
from rs3gw.common.errors import SealError
from rs3gw.common.private_file import write_durably
from rs3gw.common.typed_addresses import address_problem

KEY_FILE_NAME = "join-key.json"
POLL_SECONDS = 1.0
UNREACHABLE_SECONDS_MAX = 60.0
# A token made a moment ago may not have reached the member that is asked.
UNKNOWN_TOKEN_SECONDS_MAX = 10.0
WAITING_MESSAGE = (
    "Waiting for approval. Compare the fingerprint, then approve this node on a member: on the "
    "admin page Join tokens, or with `rs3gw join-token approve`."
)

Report = Callable[[str], object]


@dataclass(frozen=True, slots=True, kw_only=True)
class _JoinCredentials:
    """The token and the key pair with which this node asks to join."""

    token_id: str
    token_key: str
    private_key: str

    @property
    def fingerprint(self) -> str:
        public_key = secret_handover.public_key_of(self.private_key)
        return fingerprint_of(sha256(public_key.encode()).hexdigest())


def join_with_token(token: str, seeds: Sequence[str], *, report: Report) -> Grant:
    """Ask to join, wait for approval, and store the settings that the region sends.

    `report` is called with a line of text whenever the status changes. Raises `ClusterConflict` if
    this node cannot join by a token, and `TokenRefused` if it was refused or no seed responds.
    """
    token_id, secret = parse_token(token)
    _require_new_node()
    seeds = seeds or region_and_seeds(token)[1]
    if not seeds:
        raise ClusterConflict(
            "Give the address of a member: --seed host:port, or RS3GW_CLUSTER_SEED_NODES."
        )
    if problem := next(filter(None, map(address_problem, seeds)), ""):
        raise ClusterConflict(problem)
    advertised = settings.RS3GW_CLUSTER_ADVERTISE_ADDR
    if conf.remote_seed_hosts(advertised, seeds):
        raise ClusterConflict(
            f"The other nodes cannot reach this node at {advertised}: set "
            "RS3GW_CLUSTER_ADVERTISE_ADDR to an address that they can connect to."
        )
    identity.ensure()
    ticket = _load_or_create_credentials(token_id, join_tokens.derive_token_key(secret))
    report(f"{identity.load().node_id} asks to join, fingerprint {ticket.fingerprint}.")
    answer = _wait_for_approval(ticket, seeds, report)
    granted = _decrypt_grant(answer, ticket, seeds)
    join_grant.save(settings.RS3GW_DATA_DIR, granted)
    (settings.RS3GW_DATA_DIR / KEY_FILE_NAME).unlink(missing_ok=True)
    report(f"Joined {granted.region}, approved by {answer.get('approved_by')}.")
    return granted


def _require_new_node() -> None:
    if settings.RS3GW_CLUSTER_SECRET:
        raise ClusterConflict(
            "This node already has a cluster secret and needs no token. Run `rs3gw join` without "
            "a token to rejoin that cluster."
        )
    try:
        former = Node.objects.filter(is_self=True).first()
    except DatabaseError:
        former = None  # Its tables are not made yet.
    if former is not None and connection.vendor == "postgresql":
        raise ClusterConflict(
            f"The PostgreSQL database {connection.settings_dict['NAME']!r} still has the data of "
            f"the node {former.node_id}, and only an empty node can join. If the region has its "
            "objects, drop that database, create it again, and repeat this command. If the node "
            "has run standalone, keep both the database and RS3GW_DATA_DIR, join with empty ones, "
            "and copy the objects with an S3 client."
        )
    if former is not None:
        raise ClusterConflict(
            "This node has run standalone, and the region could not decrypt its secrets. Join "
            "with an empty RS3GW_DATA_DIR and copy the objects with an S3 client."
        )


def _load_or_create_credentials(token_id: str, token_key: str) -> _JoinCredentials:
    """Return the token and key pair. They survive a restart, so members recognise this node."""
    path = settings.RS3GW_DATA_DIR / KEY_FILE_NAME
    try:
        stored = json.loads(path.read_text(encoding="utf-8"))
        private_key = stored["private_key"] if stored["token_id"] == token_id else ""
    except FileNotFoundError, ValueError, LookupError, TypeError:
        private_key = ""
    if not private_key:
        private_key = secret_handover.new_private_key()
        write_durably(path, json.dumps({"token_id": token_id, "private_key": private_key}))
    return _JoinCredentials(token_id=token_id, token_key=token_key, private_key=private_key)


@dataclass(frozen=True, slots=True)
class _SeedFailure:
    """Why a request to a seed failed, and for how long to retry."""

    patience_seconds: float
    text: str


def _wait_for_approval(
    ticket: _JoinCredentials, seeds: Sequence[str], report: Report
) -> dict[str, object]:
    """Poll until the node is admitted; return that response."""
    answered_at, reported = clock.monotonic(), ""
    labels = join_notices.own_labels()
    while True:
        answer, problem = _try_seeds(ticket, seeds, labels)
        if notice := answer.get("notice"):
            report(str(notice))
        if "sealed" in answer:
            return answer
        if answer:
            # The member need not work out the same notice every second.
            answered_at, labels = clock.monotonic(), {}
        text = WAITING_MESSAGE if answer else problem.text
        if text != reported:
            reported = text
            report(text)
        if clock.monotonic() - answered_at > problem.patience_seconds:
            raise TokenRefused(text)
        clock.sleep(POLL_SECONDS)


def _try_seeds(
    ticket: _JoinCredentials, seeds: Sequence[str], labels: Mapping[str, str]
) -> tuple[dict[str, object], _SeedFailure]:
    """Try the seeds in turn; return the first response, or else the most transient failure."""
    problems = []
    for seed in seeds:
        try:
            return _send_join_request(ticket, seed, labels), _SeedFailure(
                UNREACHABLE_SECONDS_MAX, ""
            )
        except PeerRefused as error:
            message = _message_of(error)
            if error.status == HTTPStatus.CONFLICT:
                raise TokenRefused(message) from None
            patience_seconds = (
                join_tokens.LIFETIME_SECONDS_MAX if error.retryable else UNKNOWN_TOKEN_SECONDS_MAX
            )
            text = error.message if error.cause else f"{seed} answers: {message}"
            problems.append(_SeedFailure(patience_seconds, text))
        except PeerError as error:
            problems.append(_SeedFailure(UNREACHABLE_SECONDS_MAX, error.message))
    return {}, max(problems, key=lambda problem: problem.patience_seconds)


def _send_join_request(
    ticket: _JoinCredentials, seed: str, labels: Mapping[str, str]
) -> dict[str, object]:
    """Ask the member at the address `seed` to admit this node, and return its response."""
    body = {
        "public_key": secret_handover.public_key_of(ticket.private_key),
        "address": settings.RS3GW_CLUSTER_ADVERTISE_ADDR,
        "version": settings.RS3GW_VERSION,
        "region": settings.RS3GW_REGION,
        "labels": labels,
    }
    client = PeerClient(seed, scope=f"join:{ticket.token_id}", secret=ticket.token_key)
    with contextlib.suppress(BrokenAnswer):
        if answer := call(client, INTRODUCE, body):
            return answer
    raise BrokenAnswer(f"{seed} did not answer like a member. Is this its cluster port?")


def _message_of(error: PeerRefused) -> str:
    try:
        return str(json.loads(error.body)["message"])
    except ValueError, LookupError, TypeError:
        return f"{error.message} Is this the cluster port of a member?"


def _decrypt_grant(
    answer: dict[str, object], ticket: _JoinCredentials, seeds: Sequence[str]
) -> Grant:
    """Decrypt a response; raises `TokenRefused` if its sender does not know the token."""
    sealed = secret_handover.Sealed(str(answer.get("public_key")), str(answer["sealed"]))
    try:
        plaintext = secret_handover.unseal(
            sealed, private_key=ticket.private_key, token_key=ticket.token_key
        )
        fields = json.loads(plaintext)
        secret, region = str(fields["cluster_secret"]), str(fields["region"])
        shared = {str(name): str(value) for name, value in fields.get("settings", {}).items()}
        signing = str(fields.get("signing_secret", secret))
    except SealError, ValueError, LookupError, AttributeError:
        raise TokenRefused(
            "The answer was not encrypted by a member that knows the token."
        ) from None
    if conf.cluster_id_of(secret, region) != fields.get("cluster_id"):
        raise TokenRefused("The cluster named in the answer does not match the secret in it.")
    return Grant(
        region=region,
        cluster_id=str(fields["cluster_id"]),
        sealed_secret=join_grant.seal(secret, settings.SECRET_KEY),
        seed_nodes=tuple(seeds),
        sealed_signing="" if signing == secret else join_grant.seal(signing, settings.SECRET_KEY),
        settings=_adopt_settings(shared, region),
    )


def _adopt_settings(shared: Mapping[str, str], region: str) -> dict[str, str]:
    """Return the region's settings that this node knows.

    Raises `ClusterConflict` if this node's own environment has other values.
    """
    local = conf.shared_settings()
    known = {name: value for name, value in shared.items() if name in local}
    problems = [
        f"{name} is {local[name]} on this node and {value} in the region {region}."
        for name, value in known.items()
        if local[name] != value and env.is_set(name)
    ]
    if problems:
        raise ClusterConflict(
            f"{' '.join(problems)} All nodes of a region must use the same value. Remove the "
            "setting from this node's environment, then start or join again with the same token."
        )
    return known
