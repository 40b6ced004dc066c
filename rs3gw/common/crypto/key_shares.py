"""Splits a node's secret keys into shares, of which a chosen number gives the keys back.

The keys are sealed with a random key, and Shamir's scheme splits that one. Every share has the
sealed keys too, so a wrong combination is noticed. Shares of different splits do not combine.
"""

import hashlib
import json
import secrets
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass

from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError

_PURPOSE = "key-shares"


@dataclass(frozen=True, slots=True, kw_only=True)
class Split:
    """What all shares of one split have in common. None of it is secret.

    Attributes:
        serial: Higher than that of the earlier splits on the same disks.
        key_id: The fingerprint of the current secret key.
        threshold: How many shares give the keys.
        disks: The IDs of the node's disks at that time.
        sealed_keys: The current secret key and the former ones, encrypted.
    """

    serial: int
    key_id: str
    threshold: int
    disks: tuple[str, ...]
    sealed_keys: str


@dataclass(frozen=True, slots=True, repr=False)
class Share:
    """One drive's part of a split: a point of the polynomial, with `value` in hexadecimal."""

    split: Split
    index: int
    value: str

    def to_text(self) -> str:
        """Return a line of JSON, and a line with its SHA-256."""
        line = json.dumps(asdict(self))
        return f"{line}\n{_checksum(line)}\n"


def parse(text: str) -> Share | None:
    """Return the share that `Share.to_text` has written; None if the text is damaged."""
    line, _, checksum = text.partition("\n")
    if checksum.strip() != _checksum(line):
        return None
    fields = json.loads(line)
    common = fields["split"] | {"disks": tuple(fields["split"]["disks"])}
    return Share(Split(**common), fields["index"], fields["value"])


def split(
    keys: Sequence[str],
    *,
    count: int,
    threshold: int,
    serial: int,
    key_id: str,
    disks: Iterable[str],
) -> list[Share]:
    """Return `count` shares of these keys. The other arguments are those of `Split`."""
    from Crypto.Protocol.SecretSharing import Shamir

    sealing_key = secrets.token_bytes(32)
    sealed = secretbox.seal_with(sealing_key.hex(), json.dumps(keys).encode(), purpose=_PURPOSE)
    common = Split(
        serial=serial, key_id=key_id, threshold=threshold, disks=tuple(disks), sealed_keys=sealed
    )
    points = Shamir.split(threshold, count, sealing_key)
    return [Share(common, index, value.hex()) for index, value in points]


def combine(shares: Iterable[Share]) -> dict[Split, list[str]]:
    """Return the keys of each split that has enough shares among these, the newest split first."""
    points: dict[Split, dict[int, bytes]] = {}
    for share in sorted(shares, key=lambda share: -share.split.serial):
        points.setdefault(share.split, {})[share.index] = bytes.fromhex(share.value)
    opened = {}
    for common, values in points.items():
        if len(values) >= common.threshold:
            with suppress(SealError):
                opened[common] = _unseal(common, list(values.items())[: common.threshold])
    return opened


def _unseal(common: Split, points: list[tuple[int, bytes]]) -> list[str]:
    from Crypto.Protocol.SecretSharing import Shamir

    text = secretbox.unseal_with(Shamir.combine(points).hex(), common.sealed_keys, purpose=_PURPOSE)
    return list(json.loads(text))


def _checksum(line: str) -> str:
    return hashlib.sha256(line.encode()).hexdigest()
