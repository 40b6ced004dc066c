"""Join tokens, their states, and how nodes merge what they know of them.

`merge` is commutative, associative and idempotent: of two records of a token, the greater one under
a total order wins. `TokenState` gives that order, so a token that was used, revoked or refused
anywhere is useless everywhere.
"""

import base64
import json
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum

from cluster.core.config import ADDRESS, NODE_ID
from cluster.core.membership import MalformedMessage, parse_int_field, parse_text_field
from rs3gw.common import pasted_text, url_base64
from rs3gw.common.errors import Rs3gwError

PREFIX = "rs3gw-join"
TOKENS_MAX = 200
LIFETIME_MS_MAX = 30 * 86_400_000
TIME_MS_MAX = 2**53
_TOKEN_ID = re.compile(r"[0-9a-f]{12}")
_TOKEN = re.compile(
    rf"{PREFIX}\.([0-9a-f]{{12}})\.([A-Za-z0-9_-]{{32,64}})(?:\.([\w-]+))?", re.ASCII
)
_FINGERPRINT = re.compile(r"[0-9a-f]{4}(-[0-9a-f]{4}){7}")


class BadToken(Rs3gwError):
    """A text is not a join token."""

    code = "BadToken"
    default_message = (
        f"This is not a join token. A token begins with {PREFIX}. and has three parts. Copy the "
        "whole token from the page or command that created it."
    )


class TokenState(StrEnum):
    """States of a token; of two states, the later one in this list wins."""

    OPEN = "open"
    WAITING = "waiting"
    APPROVED = "approved"
    REFUSED = "refused"
    REVOKED = "revoked"
    USED = "used"


_RANKS = {state: rank for rank, state in enumerate(TokenState)}
UNDECIDED = frozenset({TokenState.OPEN, TokenState.WAITING, TokenState.APPROVED})


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """The node that owns a token. `fingerprint` identifies its key pair."""

    fingerprint: str
    node_id: str
    address: str
    version: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class JoinToken:
    """A join token as all members know it.

    Attributes:
        sealed_key: A hash of its secret, encrypted with the cluster secret.
        is_preapproved: Whether its node may join without approval.
        candidate: The node that owns it, None before the first use.
    """

    token_id: str
    sealed_key: str
    created_by: str
    created_at_ms: int
    expires_at_ms: int
    is_preapproved: bool = False
    state: TokenState = TokenState.OPEN
    candidate: Candidate | None = None
    changed_by: str = ""
    changed_at_ms: int = 0

    def order_key(self) -> tuple[int, str]:
        """Return the position in the total order of which `merge` keeps the greatest."""
        return _RANKS[self.state], json.dumps(self.to_json(), sort_keys=True)

    def is_expired(self, now_ms: int) -> bool:
        """Return whether it expired before a node joined with it."""
        return self.state in UNDECIDED and now_ms >= self.expires_at_ms

    def step(self, state: TokenState, *, by: str, now_ms: int) -> JoinToken:
        return replace(self, state=state, changed_by=by, changed_at_ms=now_ms)

    def to_json(self) -> dict[str, object]:
        node = self.candidate
        return {
            "token_id": self.token_id,
            "key": self.sealed_key,
            "created_by": self.created_by,
            "created_at_ms": self.created_at_ms,
            "expires_at_ms": self.expires_at_ms,
            "is_preapproved": self.is_preapproved,
            "state": self.state.value,
            "node": None if node is None else asdict(node),
            "changed_by": self.changed_by,
            "changed_at_ms": self.changed_at_ms,
        }


def merge(ours: JoinToken, theirs: JoinToken) -> JoinToken:
    assert ours.token_id == theirs.token_id
    return max(ours, theirs, key=JoinToken.order_key)


def _match_token(text: str) -> re.Match[str]:
    if match := _TOKEN.fullmatch(pasted_text.token(text, PREFIX)):
        return match
    if "rs3gw-pair-" in text:
        raise BadToken("This token connects two regions. Give it to `rs3gw setup TOKEN`.")
    raise BadToken


def parse_token(text: str) -> tuple[str, str]:
    """Return the id and the secret of a token; raises `BadToken`."""
    match = _match_token(text)
    return match[1], match[2]


def region_and_seeds(text: str) -> tuple[str, list[str]]:
    """Return where a token can be used; "" and no seeds if it does not say."""
    match = _match_token(text)
    if match[3] is None:
        return "", []
    try:
        # Each word ends in a space, so a token that was cut short names no wrong address.
        region, *seeds, _ = url_base64.decode(f"{match[3]}==").decode().split(" ")
    except ValueError:
        raise BadToken from None
    if not all(map(ADDRESS.fullmatch, seeds)):
        raise BadToken
    return region, seeds


def format_token(token_id: str, secret: str, region: str, seeds: Sequence[str]) -> str:
    place = base64.urlsafe_b64encode(" ".join([region, *seeds, ""]).encode())
    return f"{PREFIX}.{token_id}.{secret}.{place.decode().rstrip('=')}"


def is_token_id(text: str) -> bool:
    return _TOKEN_ID.fullmatch(text) is not None


def fingerprint_of(sha256: str) -> str:
    """Return half of a hash, in groups that two people can compare."""
    return "-".join(sha256[i : i + 4] for i in range(0, 32, 4))


def candidate_from_json(data: object) -> Candidate:
    if not isinstance(data, dict):
        raise MalformedMessage
    fields = {
        name: parse_text_field(data, name)
        for name in ("fingerprint", "node_id", "address", "version")
    }
    is_node = NODE_ID.fullmatch(fields["node_id"]) and ADDRESS.fullmatch(fields["address"])
    if not is_node or not _FINGERPRINT.fullmatch(fields["fingerprint"]):
        raise MalformedMessage(
            f"{fields['node_id']!r} at {fields['address']!r} is not a valid node name and address."
        )
    return Candidate(**fields)


def tokens_from_json(data: object) -> tuple[JoinToken, ...]:
    if not isinstance(data, list) or len(data) > TOKENS_MAX:
        raise MalformedMessage
    return tuple(token_from_json(item) for item in data)


def token_from_json(data: object) -> JoinToken:
    """Return one token; unknown fields are ignored."""
    if not isinstance(data, dict) or not is_token_id(parse_text_field(data, "token_id")):
        raise MalformedMessage("A join token has an id of 12 hexadecimal digits.")
    try:
        state = TokenState(parse_text_field(data, "state"))
    except ValueError as error:
        raise MalformedMessage(str(error)) from None
    node = data.get("node")
    if node is None and state not in {TokenState.OPEN, TokenState.REVOKED}:
        raise MalformedMessage(f"A token that is {state} must name a node.")
    return JoinToken(
        token_id=parse_text_field(data, "token_id"),
        sealed_key=parse_text_field(data, "key"),
        created_by=parse_text_field(data, "created_by"),
        created_at_ms=parse_int_field(data, "created_at_ms", TIME_MS_MAX),
        expires_at_ms=parse_int_field(data, "expires_at_ms", TIME_MS_MAX),
        is_preapproved=data.get("is_preapproved") is True,
        state=state,
        candidate=None if node is None else candidate_from_json(node),
        changed_by=parse_text_field(data, "changed_by"),
        changed_at_ms=parse_int_field(data, "changed_at_ms", TIME_MS_MAX),
    )
