"""`manage.py cluster_ca`: from an empty folder to nodes that trust each other."""

import io

import pytest
from django.core.management import CommandError, call_command

from cluster import certificates
from rs3gw.common.errors import SettingError


@pytest.fixture
def ca(tmp_path):
    """Return a function that runs an action on an authority of this test's own."""

    def run(action, *words):
        out = io.StringIO()
        call_command("cluster_ca", action, *words, "--dir", str(tmp_path / "ca"), stdout=out)
        return out.getvalue()

    return run


def test_ca_command_creates_issues_and_rotates(ca, tmp_path, settings):
    with pytest.raises(CommandError, match="cluster-ca init"):
        ca("issue", "node-1")
    ca("init")
    with pytest.raises(CommandError, match="already"):
        ca("init")
    assert "rs3gw://us-east-1/node-1 until" in ca("issue", "node-1", "--host", "10.0.0.5")
    folder = tmp_path / "ca" / "node-1"
    secret = [tmp_path / "ca" / "authority.pem", folder / "tls.key"]
    assert [path.stat().st_mode & 0o777 for path in secret] == [0o600, 0o600]

    settings.RS3GW_CLUSTER_TLS_DIR, settings.RS3GW_CLUSTER_TLS = str(folder), "require"
    certificates.validate_certificates()
    assert certificates.expiry_warning() == ""

    ca("rotate")
    assert len(ca("show").splitlines()) == 3
    ca("retire")
    assert len(ca("show").splitlines()) == 2
    with pytest.raises(CommandError, match="neither a host name"):
        ca("issue", "node-1", "--host", "käse")
    with pytest.raises(CommandError, match="name of a node"):
        ca("issue", "../node-1")


def test_node_refuses_to_start_with_wrong_certificate(ca, tmp_path, settings):
    settings.RS3GW_CLUSTER_TLS = "require"
    for folder, why in ((tmp_path, "cannot be read"), (tmp_path / "ca" / "node-2", "node-2, not")):
        if folder.name == "node-2":
            ca("init")
            ca("issue", "node-2")
        settings.RS3GW_CLUSTER_TLS_DIR = str(folder)
        with pytest.raises(SettingError, match=why):
            certificates.validate_certificates()
    settings.RS3GW_CLUSTER_TLS, settings.RS3GW_REGION_CA = "off", str(tmp_path / "none")
    with pytest.raises(SettingError, match="RS3GW_REGION_CA"):
        certificates.validate_certificates()
