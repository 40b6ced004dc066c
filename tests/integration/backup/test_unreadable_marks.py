"""A file that cannot be looked at is not taken for an absent one."""

import pytest

from rs3gw.backup import restored_versions, tasks
from rs3gw.common import identity, node_confirmation, process_state
from rs3gw.common.environment.rehearsal_mark import UNCONFIRMED_FILE_NAME


@pytest.fixture
def make_unreadable():
    """Put a link to itself at a path: looking at it fails, even for root."""
    made = []

    def make(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.symlink_to(path.name)
        made.append(path)

    yield make
    for path in made:
        path.unlink()


def test_unreadable_mark_confirms_no_node_and_stops_no_confirmed_one(
    settings, tmp_path, monkeypatch, make_unreadable
):
    settings.RS3GW_DATA_DIR = tmp_path
    monkeypatch.setattr(node_confirmation, "FRESH_SECONDS", 0)
    assert node_confirmation.is_confirmed()

    make_unreadable(tmp_path / UNCONFIRMED_FILE_NAME)
    assert node_confirmation.is_confirmed()

    process_state.reset()
    assert not node_confirmation.is_confirmed()


def test_unreadable_identity_is_not_replaced(settings, tmp_path, make_unreadable):
    settings.RS3GW_DATA_DIR = tmp_path
    make_unreadable(identity.path())

    with pytest.raises(OSError, match="symbolic links"):
        identity.ensure()


def test_unreadable_list_of_restored_versions_releases_no_files(db, make_unreadable):
    make_unreadable(restored_versions.path())

    with pytest.raises(OSError, match="symbolic links"):
        tasks.back_up()
