"""Compresses and encrypts the traffic to another region as its rules ask."""

import secrets
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.encrypted_streams import SALT_BYTES, LinkKey
from rs3gw.common.slots import Slot

# The pairing keys with which a region may encrypt.
accepted_secrets: Slot[[str], Sequence[str]] = Slot()


@dataclass(frozen=True, slots=True)
class StreamEncoding:
    """How a stream to another region is compressed and encrypted.

    Attributes:
        level: Level of zstd, 1 to 19; 0 for no compression.
        secret: The pairing key to encrypt with; "" for no encryption.
    """

    level: int = 0
    secret: str = ""

    def encode(self, chunks: Iterable[bytes], about: str) -> Iterator[bytes]:
        """Yield the encoded stream; its receiver must expect the same `about`."""
        return encrypted_streams.encode(
            chunks,
            about=about,
            salt=secrets.token_bytes(SALT_BYTES),
            level=self.level,
            key=LinkKey.of(self.secret) if self.secret else None,
        )


def link_keys(region: str) -> Iterator[LinkKey]:
    """Yield the keys that a region may use; they are read only if its stream is encrypted."""
    yield from map(LinkKey.of, accepted_secrets(region))
