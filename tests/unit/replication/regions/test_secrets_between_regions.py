"""The key of an encrypted object is rewrapped between regions and never sent in plaintext."""

import pytest

from replication.core.events import EventKind, ReplicationEvent
from replication.regions.agreed import secrets_between_regions
from rs3gw.common.crypto import keyring
from rs3gw.common.errors import SealError

DATA_KEY, PAIR = bytes(range(32)), "p" * 40


@pytest.fixture
def event(settings):
    settings.RS3GW_KEYRING, settings.RS3GW_CLUSTER_SECRET = "", "e" * 40
    key_id, wrapped = keyring.wrap(DATA_KEY)
    encryption = {"alg": "AES256", "key_id": key_id, "key": wrapped}
    return ReplicationEvent(
        kind=EventKind.PUT_OBJECT, payload={"size": 1, "headers": {"encryption": encryption}}
    )


def test_data_key_is_rewrapped_with_destination_keyring(event, settings):
    sent = secrets_between_regions.seal_for_region(event, PAIR)
    assert "key" not in sent.payload["headers"]["encryption"]
    settings.RS3GW_CLUSTER_SECRET = "w" * 40
    found = secrets_between_regions.unseal_from_region(sent, [PAIR]).payload["headers"][
        "encryption"
    ]
    assert keyring.unwrap(found["key_id"], found["key"]) == DATA_KEY


def test_wrong_pairing_secret_cannot_unseal_data_key(event):
    with pytest.raises(SealError):
        secrets_between_regions.unseal_from_region(
            secrets_between_regions.seal_for_region(event, PAIR), ["q" * 40]
        )


def test_unencrypted_object_event_is_unchanged():
    plain = ReplicationEvent(kind=EventKind.PUT_OBJECT, payload={"size": 1})
    assert (
        secrets_between_regions.unseal_from_region(
            secrets_between_regions.seal_for_region(plain, PAIR), [PAIR]
        )
        is plain
    )
