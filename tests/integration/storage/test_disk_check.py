"""A data directory that has become read-only is noticed without a write."""

import os
from types import SimpleNamespace

import pytest

from rs3gw.storage import tasks


def test_task_fails_on_read_only_file_system(settings, tmp_path, monkeypatch):
    settings.RS3GW_DATA_DIR = tmp_path
    tasks.check_data_directory()
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=os.ST_RDONLY))
    with pytest.raises(OSError, match="read-only"):
        tasks.check_data_directory()
