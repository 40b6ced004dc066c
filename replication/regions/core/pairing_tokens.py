"""Pairing tokens, and the rotation of pairing keys.

A token has a node's address and a secret. The other region signs with that secret and receives the
pairing key encrypted with it. In a rotation both sides accept the next key at once, and sign with
it once every node has it.
"""

import base64
import json
from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.common import pasted_text, url_base64

PREFIX = "rs3gw-pair-"
# Begins the secret of a region that accepts only TLS.
TLS_MARK = "tls."
TOKEN_CHARS_MAX = 2000
ENDPOINTS_MAX = 32


class BadToken(ValueError):
    """The text is not a pairing token."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PairingToken:
    """An invitation to pair with `region`, valid at the node with the address `endpoint`."""

    invite_id: str
    secret: str
    region: str
    endpoint: str

    @property
    def needs_tls(self) -> bool:
        return self.secret.startswith(TLS_MARK)

    def to_text(self) -> str:
        fields = [self.invite_id, self.secret, self.region, self.endpoint]
        packed = json.dumps(fields, separators=(",", ":")).encode()
        return PREFIX + base64.urlsafe_b64encode(packed).decode().rstrip("=")

    @classmethod
    def from_text(cls, text: str) -> PairingToken:
        """Parse the output of `to_text`, as people paste it; raises `BadToken`."""
        text = pasted_text.token(text, PREFIX)
        if "rs3gw-join." in text:
            raise BadToken("This token adds a node to a region. Give it to `rs3gw setup TOKEN`.")
        packed = text.removeprefix(PREFIX)
        try:
            if not text.startswith(PREFIX) or len(packed) > TOKEN_CHARS_MAX:
                raise ValueError
            fields = json.loads(url_base64.decode(packed + "=" * (-len(packed) % 4)))
            invite_id, secret, region, endpoint = map(str, fields)
        except ValueError, TypeError:
            raise BadToken("This is not a pairing token. Copy the whole text.") from None
        return cls(invite_id=invite_id, secret=secret, region=region, endpoint=endpoint)


@dataclass(frozen=True, slots=True)
class PairingKeys:
    """The keys that a pair of regions shares; "" for one that does not exist.

    `current` signs until `next_from_ms` (since 1970), then `next`, which a rotation sets.
    """

    current: str
    next: str = ""
    next_from_ms: int = 0

    def signing(self, now_ms: int) -> str:
        """Return the key that this side signs with."""
        return self.next if self.next and now_ms >= self.next_from_ms else self.current

    def accepted(self, now_ms: int) -> Sequence[str]:
        """Return the keys that this side accepts, the signing one first."""
        signing = self.signing(now_ms)
        return tuple(dict.fromkeys(key for key in (signing, self.next, self.current) if key))

    def rotated(self, key: str, now_ms: int, after_ms: int) -> PairingKeys:
        """Return the keys after a rotation; the key before the last is dropped."""
        return PairingKeys(self.signing(now_ms), key, now_ms + after_ms)
