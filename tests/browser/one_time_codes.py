"""The codes of an authenticator app."""

import base64
import time

from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP


def code_of(secret):
    """Return the code of this moment; the node also accepts it in the next half minute."""
    generator = TOTP(base64.b32decode(secret), 6, SHA1(), 30)
    return generator.generate(time.time()).decode()
