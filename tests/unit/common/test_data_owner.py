"""Root writes the files of a node as the node's user."""

import os
from pathlib import Path
from unittest import mock

import pytest

from rs3gw.common import data_owner


@pytest.mark.parametrize(("user", "owner", "new"), [(0, 54321, [54321]), (0, 0, []), (7, 8, [])])
def test_only_root_switches_to_owner_of_data_directory(user, owner, new):
    names = dict.fromkeys(["setuid", "setgid", "setgroups", "initgroups"], mock.DEFAULT)
    with (
        mock.patch.multiple(os, geteuid=lambda: user, **names) as calls,
        mock.patch.object(Path, "stat", return_value=mock.Mock(st_uid=owner, st_gid=owner)),
    ):
        data_owner.switch_user()
    for name in ("setuid", "setgid"):
        assert [call.args[0] for call in calls[name].call_args_list] == new
