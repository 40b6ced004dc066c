"""Parsing and validation of encryption headers, and the keys derived from them."""

import base64
import contextlib
import hashlib

import pytest

from rs3gw.s3 import encryption
from rs3gw.s3.core.errors import S3Error
from rs3gw.storage.models import Bucket

KEY, OTHER = bytes(range(32)), bytes(32)


def customer(secret, /, **changed):
    md5 = hashlib.md5(secret).digest()
    given = {
        "algorithm": "AES256",
        "key": base64.b64encode(secret).decode(),
        "key-md5": base64.b64encode(md5).decode(),
    }
    given |= {name.replace("_", "-"): value for name, value in changed.items()}
    return {encryption.CUSTOMER + name: value for name, value in given.items() if value is not None}


@contextlib.contextmanager
def refused(code, message=None):
    with pytest.raises(S3Error, match=message) as caught:
        yield
    assert caught.value.code == code


def begin_encryption(headers):
    return encryption.for_new_object(headers, Bucket(name="b", incarnation="0" * 32))


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"algorithm": None}, "valid encryption algorithm"),
        ({"key": None}, "appropriate secret key"),
        ({"key_md5": None}, "calculated MD5"),
        ({"key": "not base64"}, "secret key was invalid"),
        ({"key": "\u00e9" * 44}, "secret key was invalid"),
        ({"key": ""}, "secret key was invalid"),
        ({"key_md5": "\udce9"}, "did not match the hash"),
        ({"key_md5": base64.b64encode(bytes(16)).decode()}, "did not match the hash"),
    ],
)
def test_incomplete_or_invalid_customer_key_is_refused(changed, message):
    with refused("InvalidArgument", message):
        begin_encryption(customer(KEY, **changed))


def test_unsupported_customer_key_algorithm_is_refused():
    with refused("InvalidEncryptionAlgorithmError"):
        begin_encryption(customer(KEY, algorithm="AES128"))


def test_sse_c_combined_with_sse_s3_is_refused():
    with refused("InvalidArgument", "incompatible"):
        begin_encryption(customer(KEY) | {encryption.HEADER: "AES256"})


@pytest.mark.parametrize("name", ["aws-kms-key-id", "context"])
@pytest.mark.parametrize("how", [{}, {encryption.HEADER: "AES256"}], ids=["alone", "AES256"])
def test_kms_headers_without_sse_kms_are_refused(name, how):
    with refused("InvalidArgument", "aws:kms"):
        begin_encryption(how | {f"{encryption.HEADER}-{name}": "k"})


def test_two_layers_of_encryption_are_not_implemented():
    key_id = {f"{encryption.HEADER}-aws-kms-key-id": "k"}
    for more in ({}, key_id):
        with refused("NotImplemented"):
            begin_encryption({encryption.HEADER: "aws:kms:dsse"} | more)


def test_sse_c_metadata_contains_no_key_material():
    sealing = begin_encryption(customer(KEY))
    kept = sealing.description
    assert set(kept) == {"alg", "key_md5", "hkdf"}
    secrets = {base64.b64encode(key).decode() for key in (KEY, sealing.data_key)}
    assert not secrets & set(kept.values())
    assert encryption.data_key(kept, customer(KEY)) == sealing.data_key
    assert begin_encryption(customer(KEY)).data_key != sealing.data_key


def test_part_requires_customer_key_of_upload():
    kept = begin_encryption(customer(KEY)).description
    assert encryption.part_key(kept, customer(KEY)) == encryption.data_key(kept, customer(KEY))
    with refused("InvalidRequest", "multipart upload initiate requested encryption"):
        encryption.part_key(kept, {})
    with refused("InvalidRequest", "did not match the ones used originally"):
        encryption.part_key(kept, customer(OTHER))


@pytest.mark.parametrize("how", [{}, {encryption.HEADER: "AES256"}], ids=["plain", "AES256"])
def test_part_with_customer_key_is_refused_unless_upload_uses_sse_c(how, monkeypatch):
    class NoSettings:
        texts = {}

    monkeypatch.setattr(encryption.bucket_settings, "for_bucket", lambda bucket: NoSettings)
    sealing = begin_encryption(how)
    assert encryption.part_key(sealing.description, {}) == sealing.data_key
    with refused("InvalidRequest", "did not request encryption"):
        encryption.part_key(sealing.description, customer(KEY))
