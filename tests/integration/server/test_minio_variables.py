"""`server` and `setup` see the variables that MinIO would see."""

import os
from unittest import mock

import pytest

from rs3gw.common.environment import minio_drives
from rs3gw.server import minio_command
from rs3gw.setup import minio_takeover
from rs3gw.setup.core.choices import Choices
from rs3gw.start import minio_root_key

OF_IMAGE = {
    "MINIO_ACCESS_KEY_FILE": "access_key",
    "MINIO_SECRET_KEY_FILE": "secret_key",
    "MINIO_ROOT_USER_FILE": "access_key",
    "MINIO_ROOT_PASSWORD_FILE": "secret_key",
    "MINIO_KMS_SECRET_KEY_FILE": "kms_master_key",
    "MINIO_CONFIG_ENV_FILE": "config.env",
}
FILE = """
# A comment
export MINIO_ROOT_USER="real-root"
MINIO_ROOT_PASSWORD='pa$$ # word'
MINIO_POLICY_PLUGIN_URL=http://127.0.0.1:9/?a=b
MINIO_POLICY_PLUGIN_AUTH_TOKEN=secret
MINIO_KMS_AUTO_ENCRYPTION=on
MINIO_LOCKDOWN=secret
"""


@pytest.fixture(autouse=True)
def variables(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(minio_drives, "SECRETS", tmp_path / "secrets")
    (tmp_path / "drive/.minio.sys").mkdir(parents=True)
    older = {"MINIO_ACCESS_KEY": "minioadmin", "MINIO_SECRET_KEY": "minioadmin"}
    with mock.patch.dict(os.environ, {**OF_IMAGE, **older, "HOME": str(tmp_path)}):
        yield os.environ


def test_defaults_of_minios_image_need_no_files():
    minio_command.translate(["server", "drive"])
    assert minio_root_key.read() == ("minioadmin", "minioadmin")
    assert minio_drives.variable(minio_drives.MASTER_KEY_VARIABLE) == ""


def test_server_prefers_the_file_to_the_environment(variables, tmp_path):
    (tmp_path / "config.env").write_text(f"{FILE}MINIO_VOLUMES={tmp_path}/drive\n")
    (tmp_path / "access_key").write_text("from-a-secret")
    for _ in range(2):
        minio_command.translate(["silo", "server"])
        assert tuple(map(minio_drives.variable, minio_drives.ROOT_KEY_VARIABLES)) == (
            "real-root",
            "pa$$ # word",
        )
    assert variables["RS3GW_MINIO_DRIVES"] == f"{tmp_path}/drive"
    assert variables["RS3GW_ENCRYPT_NEW_OBJECTS"] == variables["RS3GW_MINIO_IS_SILO"] == "true"


def test_server_refuses_a_file_that_minio_would_refuse(tmp_path):
    (tmp_path / "config.env").write_text("MINIO_ROOT_USER=a\nsecret\n")
    with pytest.raises(SystemExit, match=r"MINIO_CONFIG_ENV_FILE.*line 2"):
        minio_command.translate(["server", "drive"])


def test_setup_passes_on_what_the_takeover_must_see_and_no_other_secrets(tmp_path):
    (tmp_path / "config.env").write_text(FILE)
    choices = minio_takeover.adapt(Choices(disks=(f"{tmp_path}/drive",)), None, is_new=True)
    expected = {
        "MINIO_ROOT_USER": "real-root",
        "MINIO_POLICY_PLUGIN_URL": "http://127.0.0.1:9/?a=b",
        "RS3GW_ENCRYPT_NEW_OBJECTS": "true",
    }
    assert expected.items() <= choices.settings.items() and "MINIO_LOCKDOWN" in choices.settings
    assert "secret" not in choices.settings.values()
