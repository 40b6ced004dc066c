"""Encrypts backups with a key file or a passphrase."""

import re
import secrets
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import tee
from pathlib import Path

from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from rs3gw.backup.core.backup_format import BackupDamaged, BackupError
from rs3gw.common import pasted_text
from rs3gw.common.crypto.secretbox import derive_key
from rs3gw.common.text_files import BOM, decode_text
from rs3gw.storage.core import encrypted_bodies

MAGIC = b"rs3gw backup 1 "
SALT_BYTES = 16
HEAD_BYTES = len(MAGIC) + 1 + 2 * SALT_BYTES + 1
KEY_BYTES_MIN = 32
PASSPHRASE_CHARS_MIN = 12
FILE_BYTES_MAX = 64 * 1024
# About a tenth of a second and 64 MiB for each guess.
SCRYPT_COST, SCRYPT_BLOCKS, SCRYPT_LANES = 2**16, 8, 1
_KEY, _PASSPHRASE = b"k", b"p"


class WrongKey(BackupError):
    """The key does not open this file."""


@dataclass(frozen=True, slots=True, repr=False)
class BackupKey:
    """The key or passphrase that encrypts and decrypts backups."""

    secret: str
    is_passphrase: bool

    def bare(self) -> BackupKey:
        """Return the key for new backups: without the quotes or the label of a paste."""
        secret = pasted_text.secret(self.secret)
        is_kept = self.is_passphrase or len(secret) < KEY_BYTES_MIN
        return self if is_kept else replace(self, secret=secret)

    def candidates(self) -> list[BackupKey]:
        """Return the keys to try on a backup. The exact text is first: any text can be a key."""
        bare = pasted_text.secret(self.secret)
        generated = re.findall(r"\b[0-9a-f]{64}\b", self.secret)[:1]
        texts = dict.fromkeys([self.secret, bare, pasted_text.token(bare), *generated])
        return [replace(self, secret=text) for text in texts if text]

    def derive(self, salt: bytes) -> bytes:
        """Return the key of one backup."""
        if self.is_passphrase:
            kdf = Scrypt(salt=salt, length=32, n=SCRYPT_COST, r=SCRYPT_BLOCKS, p=SCRYPT_LANES)
            return kdf.derive(self.secret.encode())
        return derive_key(self.secret, f"backup/{salt.hex()}")


def read_key(key_file: str, passphrase_file: str) -> BackupKey:
    """Return the key in one of two files; raises `BackupError` if it is too short."""
    if bool(key_file) == bool(passphrase_file):
        raise BackupError(
            "Give --key-file or --passphrase-file. `openssl rand -hex 32 > backup.key` generates "
            "a key; keep it separate from the backups. Backups cannot be restored without the "
            "key."
        )
    name = key_file or passphrase_file
    try:
        with Path(name).open("rb") as file:
            secret = decode_text(file.read(FILE_BYTES_MAX)).strip()
    except (OSError, UnicodeDecodeError) as error:
        raise BackupError(f"{name} cannot be read as text: {error}") from None
    least = KEY_BYTES_MIN if key_file else PASSPHRASE_CHARS_MIN
    if len(secret) < least:
        raise BackupError(f"The key in {name} is too short. It needs at least {least} characters.")
    return BackupKey(secret, is_passphrase=bool(passphrase_file))


def seal(records: Iterable[bytes], key: BackupKey) -> Iterator[bytes]:
    salt = secrets.token_bytes(SALT_BYTES)
    yield MAGIC + (_PASSPHRASE if key.is_passphrase else _KEY) + salt.hex().encode() + b"\n"
    yield from encrypted_bodies.encrypt_stream(
        records, key.derive(salt), secrets.token_bytes(encrypted_bodies.SALT_BYTES)
    )


def unseal(head: bytes, stored: Iterable[bytes], key: BackupKey) -> Iterator[bytes]:
    """Yield the decrypted records of a backup; `head` has its first `HEAD_BYTES`.

    Raises `BackupError` if it is no backup or the key is wrong, and `BackupDamaged` if it is
    damaged.
    """
    kind, text = head[len(MAGIC) : len(MAGIC) + 1], head[len(MAGIC) + 1 : -1]
    if len(head) != HEAD_BYTES or not head.startswith(MAGIC) or kind not in (_KEY, _PASSPHRASE):
        raise WrongKey("This is not a backup of rs3gw, or it was made by a newer release.")
    if key.is_passphrase != (kind == _PASSPHRASE):
        wanted = "a passphrase" if kind == _PASSPHRASE else "a key file"
        raise WrongKey(f"This backup was encrypted with {wanted}.")
    try:
        salt = bytes.fromhex(text.decode())
    except ValueError:
        raise BackupError("The header of this backup is damaged.") from None
    is_open = False
    stored, start = tee(stored)
    derived = _derived_key(start, key, salt)
    # `tee` keeps every chunk in memory for as long as its second iterator exists.
    del start
    try:
        for plain in encrypted_bodies.decrypt_stream(stored, derived):
            is_open = True
            yield plain
    except encrypted_bodies.DecryptionFailed as error:
        if is_open:
            raise BackupDamaged(str(error)) from None
        raise WrongKey("The key is wrong, or the beginning of the backup is damaged.") from None


def _derived_key(chunks: Iterator[bytes], key: BackupKey, salt: bytes) -> bytes:
    """Return the derived key of a backup.

    Stored before 1901a5e7: the byte order mark of a key file is a part of the key.
    """
    candidates = [*key.candidates(), replace(key, secret=BOM + key.secret)]
    for candidate, start in zip(candidates, tee(chunks, len(candidates)), strict=True):
        derived = candidate.derive(salt)
        with suppress(encrypted_bodies.DecryptionFailed):
            next(encrypted_bodies.decrypt_stream(start, derived))
            return derived
    return key.derive(salt)
