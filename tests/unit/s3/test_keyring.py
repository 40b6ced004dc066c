"""The keyring outside the database."""

import base64

import pytest

from rs3gw.common.crypto import keyring, secretbox
from rs3gw.common.errors import SealError, SettingError

DATA_KEY = bytes(range(32))


def line(name, byte):
    return f"{name} = {base64.b64encode(bytes([byte]) * 32).decode()}\n"


@pytest.fixture
def ring(settings):
    def write(text):
        settings.RS3GW_KEYRING = text

    return write


def test_keyring_wraps_with_first_key_and_unwraps_with_any(ring):
    ring("# keys\n" + line("old", 1))
    name, wrapped = keyring.wrap(DATA_KEY)
    assert name == "old"
    ring(line("new", 2) + "\n" + line("old", 1))
    assert keyring.unwrap(name, wrapped) == DATA_KEY
    assert keyring.wrap(DATA_KEY)[0] == "new"


def test_unwrap_error_reports_missing_or_changed_key(ring):
    ring(line("old", 1))
    name, wrapped = keyring.wrap(DATA_KEY)
    ring(line("new", 2))
    with pytest.raises(SealError, match="'old', which this node does not have"):
        keyring.unwrap(name, wrapped)
    ring(line("old", 3))
    with pytest.raises(SealError, match="is not the one"):
        keyring.unwrap(name, wrapped)


def test_key_is_derived_from_cluster_secret_without_keyring_file(settings):
    settings.RS3GW_KEYRING, settings.RS3GW_CLUSTER_SECRET = "", "s" * 40
    name, wrapped = keyring.wrap(DATA_KEY)
    assert (name, keyring.unwrap(name, wrapped)) == ("cluster", DATA_KEY)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("# none", "contains no key"),
        ("a = short\n", "not base64 of 32 bytes"),
        ("a = \u00e9\u00e9\u00e9\u00e9\n", "not base64 of 32 bytes"),
        ("no equals sign\n", "line 1"),
        (line("a", 1) + line("a", 2), "line 2"),
    ],
)
def test_bad_keyring_is_refused(ring, text, reason):
    ring(text)
    with pytest.raises(SettingError, match=reason):
        keyring.check()


def test_cluster_secret_still_unwraps_after_keyring_file_is_added(ring, settings):
    settings.RS3GW_CLUSTER_SECRET = "s" * 40
    ring("")
    name, wrapped = keyring.wrap(DATA_KEY)
    ring(line("new", 2))
    assert keyring.wrap(DATA_KEY)[0] == "new"
    assert keyring.unwrap(name, wrapped) == DATA_KEY


def test_node_unwraps_its_old_keys_after_joining_cluster(ring, settings, monkeypatch):
    handed = []
    monkeypatch.setattr(secretbox, "handed_key_sets", lambda: handed)
    ring("")
    settings.RS3GW_CLUSTER_SECRET = ""
    name, wrapped = keyring.wrap(DATA_KEY)
    settings.RS3GW_CLUSTER_SECRET = "s" * 40
    assert keyring.unwrap(name, wrapped) == DATA_KEY
    first_key, settings.SECRET_KEY = settings.SECRET_KEY, "another node's " * 4
    with pytest.raises(SealError, match="is not the one"):
        keyring.unwrap(name, wrapped)
    handed.append(secretbox.shared_keys_of(first_key))
    assert keyring.unwrap(name, wrapped) == DATA_KEY


@pytest.mark.parametrize(("mode", "is_warned"), [(0o600, False), (0o640, False), (0o644, True)])
def test_world_readable_keyring_file_logs_warning(
    ring, tmp_path, monkeypatch, caplog, mode, is_warned
):
    ring(line("a", 1))
    path = tmp_path / "keys"
    path.write_text(line("a", 1))
    path.chmod(mode)
    monkeypatch.setenv("RS3GW_KEYRING_FILE", str(path))
    keyring.check()
    assert bool(caplog.records) == is_warned
    if is_warned:
        assert str(path) in caplog.text
