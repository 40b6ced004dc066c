"""A name has one holder at a time."""

from rs3gw.common.named_locks import NamedLock


def test_lock_excludes_only_its_own_name_until_it_is_released(settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path
    first, second, other = (NamedLock("test.lock", name) for name in ("a", "a", "b"))
    assert first.acquire()
    assert not second.acquire(0.02)
    assert other.acquire()
    first.release()
    assert second.acquire()
    second.release()
    other.release()
    assert (tmp_path / "test.lock").stat().st_size == 0
