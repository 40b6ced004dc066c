"""Decides which cluster secret signs, and which are accepted, during a rotation.

Every node that has a new secret accepts it. A node signs with it when all members report that they
have it, and refuses the old ones when all report that they sign with it. So no request is refused
on the way. A member that is down delays the rotation, not the requests.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from cluster.core.membership import MalformedMessage, parse_int_field

# By then, no process of a member signs with the previous secret any more.
GRACE_MS = 60_000
NAME_CHARS = 8
SEALED_CHARS_MAX = 500
PERSON_CHARS_MAX = 255
SECRETS_MAX = 16
MS_MAX = 2**53


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterSecret:
    """A secret as a node knows it.

    Attributes:
        name: Short fingerprint.
        sealed: The secret, encrypted with RS3GW_CLUSTER_SECRET.
        made_at_ms: 0 for the first one.
        signs_from_ms: Since when this node may sign with it; 0 while it may not.
        ends_at_ms: From when on this node refuses it; 0 while that is not known.
    """

    name: str
    sealed: str
    made_by: str = ""
    made_at_ms: int = 0
    signs_from_ms: int = 0
    ends_at_ms: int = 0

    def is_accepted(self, now_ms: int) -> bool:
        return not self.ends_at_ms or now_ms < self.ends_at_ms

    def order(self) -> tuple[int, str]:
        return self.made_at_ms, self.name

    def to_json(self) -> dict[str, object]:
        """Return the fields that other nodes get."""
        return {
            "name": self.name,
            "sealed": self.sealed,
            "made_by": self.made_by,
            "made_at_ms": self.made_at_ms,
        }


@dataclass(frozen=True, slots=True)
class SecretUsage:
    """The names of the newest secret that a node has, and of the one it signs with.

    Both are "" for a node that does not report them.
    """

    newest: str = ""
    signing: str = ""

    def to_label(self) -> str:
        return f"{self.newest} {self.signing}"

    @classmethod
    def from_label(cls, text: str) -> SecretUsage:
        """Read what `to_label` wrote; any other text is empty."""
        newest, _, signing = text.partition(" ")
        return cls(newest, signing) if signing else cls()


def secret_usage(known: Iterable[ClusterSecret]) -> SecretUsage:
    newest = max(known, key=ClusterSecret.order)
    return SecretUsage(newest.name, signing_secret(known).name)


def signing_secret(known: Iterable[ClusterSecret]) -> ClusterSecret:
    return max(known, key=lambda each: (each.signs_from_ms > 0, each.order()))


def advance_rotation(
    known: Sequence[ClusterSecret], others: Collection[SecretUsage], now_ms: int
) -> tuple[ClusterSecret, ...]:
    """Return this node's secrets after comparing them with what the other members report."""
    newest = max(known, key=ClusterSecret.order)
    if any(use.newest != newest.name for use in others):
        return tuple(known)
    all_sign_with_it = (
        all(use.signing == newest.name for use in others) and newest.signs_from_ms > 0
    )
    return tuple(
        replace(each, signs_from_ms=each.signs_from_ms or now_ms)
        if each.name == newest.name
        else replace(
            each, ends_at_ms=each.ends_at_ms or (now_ms + GRACE_MS if all_sign_with_it else 0)
        )
        for each in known
    )


def secrets_from_json(data: object) -> tuple[ClusterSecret, ...]:
    if not isinstance(data, list) or len(data) > SECRETS_MAX:
        raise MalformedMessage(f"secrets must be a list of at most {SECRETS_MAX}.")
    return tuple(map(_secret_from_json, data))


def _secret_from_json(data: object) -> ClusterSecret:
    if not isinstance(data, dict):
        raise MalformedMessage
    name, sealed, made_by = (str(data.get(key, "")) for key in ("name", "sealed", "made_by"))
    if len(name) != NAME_CHARS or not 0 < len(sealed) <= SEALED_CHARS_MAX:
        raise MalformedMessage("a secret must have a name of 8 characters and be encrypted.")
    made_at_ms = parse_int_field(data, "made_at_ms", MS_MAX)
    return ClusterSecret(
        name=name, sealed=sealed, made_by=made_by[:PERSON_CHARS_MAX], made_at_ms=made_at_ms
    )
