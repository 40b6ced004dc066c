"""Decrypts the objects and settings files that MinIO has encrypted on its drives.

rs3gw needs this when it imports from a stopped MinIO by reading MinIO's files directly. MinIO calls
encrypting "sealing". An object is decrypted through a chain of three keys:

1. The *master key* comes from the variable `MINIO_KMS_SECRET_KEY` (`MasterKey.parse`).
2. The master key unseals the object's *data key*, and the data key unseals the *object key*
   (`MasterKey.object_key`). Both sealed keys are in the object's metadata.
3. The object key decrypts the object's bytes, one packet of 64 KiB at a time (`open_packet`). Each
   part of a multipart upload uses its own key, which is derived from the object key (`part_key`).

The packets have MinIO's format DARE 2.0. A settings file has a shorter chain: its data key decrypts
its content directly (`MasterKey.open_file`).

The functions that decrypt raise `ValueError` if the key is wrong or the data is damaged.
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
# The prefix of the attributes about encryption in MinIO's internal metadata of an object.
PREFIX = "server-side-encryption-"
# MinIO's name for its way of sealing an object key. The name goes into the key derivation.
_SEAL_METHOD = b"DAREv2-HMAC-SHA256"
# The first byte of a packet of DARE 2.0.
_DARE_2_FORMAT_BYTE = b"\x20"
# The four constant words at the start of ChaCha20's state.
_CHACHA_WORDS = struct.unpack("<4I", b"expand 32-byte k")
# The characters that MinIO escapes in JSON and Python does not, with their escape sequences.
_ESCAPED_BY_MINIO = {ord(char): f"\\u{ord(char):04x}" for char in "<>&\u2028\u2029"}
# The errors that parsing raises for data with an unexpected structure.
_SHAPE_ERRORS = (AttributeError, LookupError, TypeError, struct.error, RecursionError)


@dataclass(frozen=True, slots=True)
class MasterKey:
    """The key of MinIO's built-in key management service, which seals the data keys."""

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

        This works for SSE-S3 and SSE-KMS, the two kinds of S3 encryption with server-side keys. It
        reads these attributes, which are in Base64 and have `PREFIX` before their names:

        - `s3-kms-sealed-key`: the sealed data key, for both kinds.
        - `s3-sealed-key` (SSE-S3) or `kms-sealed-key` (SSE-KMS): the sealed object key.
        - `iv`: an input for deriving the key that unseals the object key.
        - `context` (optional): a JSON object with further associated data for the data key.

        Args:
            internal: MinIO's internal metadata of the object version, which has the attributes.
            bucket: The name of the object's bucket.
            key: The object's name in the bucket, not an encryption key.
        """
        path = posixpath.normpath(f"{bucket}/{key}")
        sse_kind = "kms" if f"{PREFIX}kms-sealed-key" in internal else "s3"
        try:
            # Ignore the stored context for SSE-S3. A copied object inherits that attribute from its
            # source, although the copy's data key was sealed without it.
            encoded_context = internal.get(f"{PREFIX}context", b"") if sse_kind == "kms" else b""
            stored_context = json.loads(base64.b64decode(encoded_context) or "{}")
            sealed_data_key = base64.b64decode(internal[f"{PREFIX}s3-kms-sealed-key"])
            iv = base64.b64decode(internal[f"{PREFIX}iv"])
            sealed_object_key = base64.b64decode(internal[f"{PREFIX}{sse_kind}-sealed-key"])
            # For example {"photos": "photos/cat.jpg"}, plus the stored entries. `stored_context` is
            # None if the stored JSON is `null`.
            context = {bucket: path} | (stored_context or {})
            data_key = self._unseal_data_key(sealed_data_key, context)
        except _SHAPE_ERRORS:
            raise ValueError("its keys have an unknown format") from None
        # The sealed object key is a single packet. The key for that packet is derived from the data
        # key, and depends on the kind of encryption and on the object's name.
        purpose = iv + f"SSE-{sse_kind.upper()}".encode() + _SEAL_METHOD + path.encode()
        return open_packet(_derive_key(data_key, purpose), sealed_object_key, number=0)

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
            key = self._unseal_data_key(base64.b64decode(header["kmskey"]), context)
            cipher = AESGCM(key) if "AES" in header["algorithm"] else ChaCha20Poly1305(key)
            nonce = base64.b64decode(header["nonce"])
            return minio_formats.decrypt_stream(cipher, nonce, data[header_end:])
        except _SHAPE_ERRORS:
            raise ValueError("it has an unknown format") from None

    def _unseal_data_key(self, sealed: bytes, context: Mapping[str, str]) -> bytes:
        """Decrypt a data key with the master key.

        Args:
            sealed: The sealed data key, in one of two formats: a JSON object, or the encrypted key
                followed by an IV (16 bytes) and a nonce (12 bytes). The cipher's key is derived
                from the master key and the IV.
            context: The associated data with which MinIO sealed the data key. Decryption fails
                unless it is encoded to the very same JSON bytes as in MinIO.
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
            AESGCM(_derive_key(self.secret, iv))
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


def decrypted_size(stored_bytes: int) -> int:
    """Return the decrypted size of an object or part that takes `stored_bytes` when encrypted."""
    packet_count = math.ceil(stored_bytes / PACKET_BYTES)
    # Each packet adds a header and an authentication tag to its payload.
    return max(0, stored_bytes - packet_count * (PACKET_BYTES - PAYLOAD_BYTES))


def part_key(object_key: bytes, number: int) -> bytes:
    """Return the key that encrypts one part of a multipart object."""
    return _derive_key(object_key, number.to_bytes(4, "little"))


def open_etag(object_key: bytes, sealed_hex: str) -> str:
    """Decrypt an object's stored ETag. The input and the result are hexadecimal."""
    return open_packet(_derive_key(object_key, b"SSE-etag"), bytes.fromhex(sealed_hex), 0).hex()


def open_packet(key: bytes, packet: bytes, number: int) -> bytes:
    """Decrypt one packet, and return its payload.

    `number` is the packet's position in its object or part, counted from 0. The packet's header
    has the format (1 byte), the cipher (1 byte, 0 for AES-GCM), the length (2 bytes), and a nonce
    (12 bytes). The last four bytes of the nonce are XORed with `number`.
    """
    # A packet needs room for at least its header and its authentication tag.
    if packet[:1] != _DARE_2_FORMAT_BYTE or len(packet) < PACKET_BYTES - PAYLOAD_BYTES:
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


def _derive_key(key: bytes, purpose: bytes) -> bytes:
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
