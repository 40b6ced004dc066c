"""Decrypts the objects and settings files that MinIO has encrypted on its drives.

The import needs this when it reads the files of a stopped MinIO directly. MinIO calls encrypting
"sealing", and uses a chain of keys for an object:

1. The *master key*, from the variable `MINIO_KMS_SECRET_KEY`, seals a *data key* for each object.
2. A key derived from the data key seals the *object key*. In this module, that term means an
   encryption key and not the object's name. Both sealed keys are in the object's metadata.
3. The object key encrypts the object's bytes. In a multipart upload, each part has its own key,
   which is derived from the object key.

A data key is sealed with a *context*: a JSON object that the cipher authenticates as associated
data, so that unsealing fails with any other context.

An object's encrypted bytes have MinIO's format DARE 2.0: a sequence of packets, each encrypted with
AES-GCM or ChaCha20-Poly1305. The functions that decrypt raise `ValueError` if the key is wrong or
the data is damaged.
"""

import base64
import hmac
import json
import math
import posixpath
import struct
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.ciphers.algorithms import ChaCha20

from rs3gw.importing.core import minio_formats

# A packet has a header of 16 bytes, this many encrypted bytes (fewer in the last packet), and an
# authentication tag of 16 bytes.
PAYLOAD_BYTES = 65_536
PACKET_BYTES = 16 + PAYLOAD_BYTES + 16
KEY_BYTES = 32
# In the metadata that MinIO keeps for itself, the names about encryption begin with this text.
PREFIX = "server-side-encryption-"
# MinIO's name for its way of sealing an object key. The name goes into the key derivation.
_SEAL_METHOD = b"DAREv2-HMAC-SHA256"
# The first byte of a packet of DARE 2.0.
_PACKET_FORMAT = b"\x20"
# The four constant words at the start of ChaCha20's state.
_CHACHA_WORDS = struct.unpack("<4I", b"expand 32-byte k")
# MinIO escapes these characters in JSON. A context must be encoded to the very same bytes, because
# the cipher authenticates it.
_ESCAPED_BY_MINIO = {ord(char): f"\\u{ord(char):04x}" for char in "<>&\u2028\u2029"}
# The errors that parsing raises for data with an unexpected structure.
_SHAPE_ERRORS = (AttributeError, LookupError, TypeError, struct.error, RecursionError)


@dataclass(frozen=True, slots=True)
class MasterKey:
    """The key of MinIO's built-in key management service, which seals all other keys."""

    secret: bytes = field(repr=False)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse the value of `MINIO_KMS_SECRET_KEY`, which has the form `NAME:BASE64`."""
        _name, _, encoded_secret = text.partition(":")
        secret = base64.b64decode(encoded_secret, validate=True)
        if len(secret) != KEY_BYTES:
            raise ValueError("the key must have 32 bytes")
        return cls(secret)

    def object_key(self, internal: Mapping[str, bytes], bucket: str, key: str) -> bytes:
        """Unseal and return the key that encrypts an object's bytes.

        This works for SSE-S3 and SSE-KMS, the two kinds of S3 encryption with server-side keys.

        Args:
            internal: MinIO's own metadata of the object version, which has the sealed keys.
            bucket, key: The object's name, to which MinIO has bound the sealed keys.
        """
        path = posixpath.normpath(f"{bucket}/{key}")
        kind = "kms" if f"{PREFIX}kms-sealed-key" in internal else "s3"
        try:
            # The metadata may have further entries for the context. They count only for SSE-KMS:
            # an object that was copied with SSE-S3 inherits the stored context of its source,
            # although its own data key was sealed without that context.
            encoded_context = internal.get(f"{PREFIX}context", b"") if kind == "kms" else b""
            stored_context = json.loads(base64.b64decode(encoded_context) or "{}")
            # The data key's attribute has this name for both kinds.
            sealed_data_key = base64.b64decode(internal[f"{PREFIX}s3-kms-sealed-key"])
            iv = base64.b64decode(internal[f"{PREFIX}iv"])
            sealed_object_key = base64.b64decode(internal[f"{PREFIX}{kind}-sealed-key"])
            # The context maps the bucket to the path, unless the stored context has that entry.
            context = {bucket: path} | (stored_context or {})
            data_key = self._unseal(sealed_data_key, context)
        except _SHAPE_ERRORS:
            raise ValueError("its keys have an unknown format") from None
        # The derivation binds the object key to the kind of encryption and to the object's name.
        purpose = iv + f"SSE-{kind.upper()}".encode() + _SEAL_METHOD + path.encode()
        return open_packet(_derive(data_key, purpose), sealed_object_key, number=0)

    def open_file(self, data: bytes, folder: str, name: str) -> bytes:
        """Decrypt a file of MinIO's configuration or users.

        The file has one format byte, four bytes for the length of a JSON header, that header with
        the sealed data key, and then the encrypted stream. `folder` and `name` are the file's
        location, to which MinIO has bound the data key.
        """
        header_end = 5 + int.from_bytes(data[1:5], "little")
        try:
            header = json.loads(data[5:header_end])
            context = {folder: f"{folder}/{name}"}
            key = self._unseal(base64.b64decode(header["kmskey"]), context)
            cipher = AESGCM(key) if "AES" in header["algorithm"] else ChaCha20Poly1305(key)
            nonce = base64.b64decode(header["nonce"])
            return minio_formats.decrypt_stream(cipher, nonce, data[header_end:])
        except _SHAPE_ERRORS:
            raise ValueError("it has an unknown format") from None

    def _unseal(self, sealed: bytes, context: Mapping[str, str]) -> bytes:
        """Decrypt a data key with the master key.

        `sealed` has one of two formats: a JSON object, or the encrypted key followed by an IV of 16
        bytes and a nonce of 12 bytes. The cipher's key is derived from the master key and the IV.
        `context` must be the context with which the data key was sealed.
        """
        context_json = json.dumps(
            context, ensure_ascii=False, separators=(",", ":"), sort_keys=True
        )
        if sealed.startswith(b'{"') and sealed.endswith(b'"}'):
            values = json.loads(sealed)
            data, iv, nonce = (base64.b64decode(values[name]) for name in ("bytes", "iv", "nonce"))
            method = values["aead"]
        else:
            data, iv, nonce = sealed[:-28], sealed[-28:-12], sealed[-12:]
            method = "AES"
        cipher = (
            AESGCM(_derive(self.secret, iv))
            if "AES" in method
            else ChaCha20Poly1305(_hchacha20(self.secret, iv))
        )
        try:
            return cipher.decrypt(nonce, data, context_json.translate(_ESCAPED_BY_MINIO).encode())
        except InvalidTag:
            raise ValueError("another key has encrypted it") from None


def is_sealed_file(data: bytes) -> bool:
    """Return whether a settings file begins like the format that `MasterKey.open_file` reads."""
    return data[:1] == b"\1" and data[5:6] == b"{"


def plain_bytes(stored_bytes: int) -> int:
    """Return the decrypted size of an object or part that takes `stored_bytes` when encrypted."""
    packets = math.ceil(stored_bytes / PACKET_BYTES)
    return max(0, stored_bytes - packets * (PACKET_BYTES - PAYLOAD_BYTES))


def part_key(object_key: bytes, number: int) -> bytes:
    """Return the key that encrypts one part of a multipart object."""
    return _derive(object_key, number.to_bytes(4, "little"))


def open_etag(object_key: bytes, sealed_hex: str) -> str:
    """Decrypt the entity tag that MinIO has stored in encrypted form; both are hexadecimal."""
    return open_packet(_derive(object_key, b"SSE-etag"), bytes.fromhex(sealed_hex), 0).hex()


def open_packet(key: bytes, packet: bytes, number: int) -> bytes:
    """Decrypt one packet, and return its payload.

    `number` is the packet's position in its object or part, counted from 0. The packet's header
    has the format (1 byte), the cipher (1 byte, 0 for AES-GCM), the length (2 bytes), and a nonce
    (12 bytes). The last four bytes of the nonce are XORed with `number`.
    """
    if packet[:1] != _PACKET_FORMAT or len(packet) < PACKET_BYTES - PAYLOAD_BYTES:
        raise ValueError("a packet has an unknown format")
    header, payload_and_tag = packet[:16], packet[16:]
    cipher_id, associated_data = header[1], header[:4]
    counter = int.from_bytes(header[12:], "little") ^ number
    nonce = header[4:12] + counter.to_bytes(4, "little")
    cipher = AESGCM(key) if cipher_id == 0 else ChaCha20Poly1305(key)
    try:
        return cipher.decrypt(nonce, payload_and_tag, associated_data)
    except InvalidTag:
        raise ValueError("a packet is damaged") from None


def _derive(key: bytes, purpose: bytes) -> bytes:
    """Derive a key for one purpose from another key, with HMAC-SHA256."""
    return hmac.digest(key, purpose, "sha256")


def _hchacha20(key: bytes, iv: bytes) -> bytes:
    """Derive a key with HChaCha20, which the library `cryptography` does not offer.

    The result is eight words of ChaCha20's first block, before the block's input is added to them.
    So this computes the block and subtracts that input again.
    """
    # Encrypting 64 zero bytes gives the first block itself, which has 16 words of 32 bits.
    block = struct.unpack("<16I", Cipher(ChaCha20(key, iv), None).encryptor().update(bytes(64)))
    # HChaCha20 takes the first four and the last four words. Their input is the constants and `iv`.
    output_words = block[:4] + block[12:]
    input_words = _CHACHA_WORDS + struct.unpack("<4I", iv)
    pairs = zip(output_words, input_words, strict=True)
    return struct.pack("<8I", *((word - added) % 2**32 for word, added in pairs))
