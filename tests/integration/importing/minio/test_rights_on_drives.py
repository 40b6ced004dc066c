"""Whom a real MinIO has locked out stays out after the takeover of its drives."""

import json
import shutil
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from unittest import mock

import boto3
import pytest
import requests
from botocore.exceptions import BotoCoreError, ClientError
from botocore.handlers import disable_signing

from cluster import selectors as cluster_selectors
from rs3gw.common.environment import minio_variables
from rs3gw.conditions.findings.minio_findings import minio_findings
from rs3gw.importing.drives import minio_catalog
from rs3gw.importing.minio import key_decisions, key_records, tasks
from rs3gw.importing.minio.core import access_rules
from rs3gw.importing.minio.core.server_config import ServerConfig
from rs3gw.importing.minio.running_minio import RunningMinio
from rs3gw.importing.minio.volume_survey import Refused
from rs3gw.s3.accounts import access_keys
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.command_lines import call_rs3gw
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.helpers.servers import wait_until
from tests.integration.importing.minio.takeovers import takeover  # noqa: F401
from tests.integration.s3.in_process import client_with

# ruff: noqa: F811
PAGE = "/admin/move-from-minio/"
OF_ROOT, OF_ANN = {ROOT_USER, "key-of-root"}, {"ann", "key-of-ann"}
KEYS = OF_ROOT | OF_ANN | {"fired", "key-of-fired"}
ANONYMOUS = "anonymous"
ADMITTED = OF_ROOT | OF_ANN | {ANONYMOUS}
PLUGIN = ("MINIO_POLICY_PLUGIN_URL", "http://127.0.0.1:9")
UNKNOWN = ("MINIO_LOCKDOWN", "on")


def fill(minio):
    minio.s3.create_bucket(Bucket="photos")
    minio.s3.put_object(Bucket="photos", Key="a", Body=b"a")
    minio.mc("anonymous set download old/photos")
    for name in ("ann", "fired"):
        minio.mc(f"admin user add old {name} {SECRET_KEY}")
        minio.mc(f"admin policy attach old readwrite --user {name}")
    for name, owner in (("root", ROOT_USER), ("ann", "ann"), ("fired", "fired")):
        key = f"--access-key key-of-{name} --secret-key {SECRET_KEY}"
        minio.mc(f"admin user svcacct add old {owner} {key}")
    minio.mc("admin user disable old fired")


@pytest.fixture(scope="module")
def ordinary():
    with MinioServer() as minio:
        fill(minio)
        minio.shut_down()
        yield minio


@pytest.fixture(autouse=True)
def _started_by_server(monkeypatch):
    monkeypatch.setenv(minio_variables.ARE_COMPLETE, "true")


def may_read(s3):
    try:
        s3.get_object(Bucket="photos", Key="a")
    except ClientError:
        return False
    return True


def admitted():
    found = {name for name in KEYS if may_read(client_with(name, SECRET_KEY))}
    anonymous = client_with(ANONYMOUS, SECRET_KEY)
    anonymous.meta.events.register("choose-signer.s3.*", disable_signing)
    return found | {ANONYMOUS} if may_read(anonymous) else found


def warnings():
    return {one.condition.id for one in minio_findings() if "keys" in one.condition.id}


@contextmanager
def rules_of_0_5_0():
    """Import as that release did: it turned no key off, and recorded nothing."""
    with (
        mock.patch.object(access_rules, "find_restrictions", return_value=[]),
        mock.patch.object(key_records, "save"),
    ):
        yield


@pytest.mark.parametrize("is_oldest", [False, True], ids=["newest", "oldest"])
def test_root_stays_out_if_root_access_was_off(takeover, is_oldest):
    with MinioServer(4, is_oldest=is_oldest) as minio:
        fill(minio)
        minio.mc("admin config set old api root_access=off")
        minio.shut_down()
        minio._run()
        wait_until(lambda: is_up(minio), seconds=60, what="MinIO answers")
        at_minio = {name for name in KEYS if may_read(minio.client(name))}
        minio.shut_down()
        takeover.use(minio)
    # A node's first start creates this key before the takeover.
    access_keys.create_access_key(name="first", access_key_id=ROOT_USER, secret_key=SECRET_KEY)

    takeover.start()

    assert admitted() == OF_ANN | {ANONYMOUS} and at_minio >= OF_ANN and ROOT_USER not in at_minio
    assert any(
        "root_access" in line and f"keys enable {ROOT_USER}" in line for line in takeover.log
    )
    key_decisions.turn_on(author="admin")
    assert admitted() == OF_ANN | {ANONYMOUS} and not warnings()


class _PluginOfAnn(BaseHTTPRequestHandler):
    """Admits the user ann, and refuses everybody else."""

    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "{}")
        answer = json.dumps({"result": asked.get("input", {}).get("account") == "ann"}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *_):
        pass


@pytest.mark.parametrize("is_oldest", [False, True], ids=["newest", "oldest"])
def test_plugin_decides_about_all_keys_but_not_about_anonymous_requests(takeover, is_oldest):
    with (
        MinioServer(is_oldest=is_oldest) as minio,
        ThreadingHTTPServer(("127.0.0.1", 0), _PluginOfAnn) as plugin,
    ):
        fill(minio)
        Thread(target=plugin.serve_forever, daemon=True).start()
        minio.mc(f"admin config set old policy_plugin url=http://127.0.0.1:{plugin.server_port}")
        minio.shut_down()
        minio._run()
        wait_until(lambda: is_up(minio), seconds=60, what="MinIO answers")
        assert not may_read(minio.s3) and requests.get(f"{minio.url}/photos/a", timeout=60).ok
        minio.shut_down()
        plugin.shutdown()
        takeover.use(minio).start()

    assert admitted() == {ANONYMOUS}


def is_up(minio):
    try:
        return may_read(minio.client("ann"))
    except BotoCoreError:
        return False


def test_ordinary_volume_needs_no_decision(takeover, ordinary):
    takeover.use(ordinary).start()
    assert admitted() == ADMITTED
    minio_catalog.path().unlink()
    takeover.start()
    assert not warnings() and not key_decisions.current().items


@pytest.mark.parametrize("is_oldest", [False, True], ids=["newest", "oldest"])
def test_keys_made_in_a_session_or_changed_later_need_no_decision(takeover, is_oldest):
    with MinioServer(is_oldest=is_oldest) as minio:
        fill(minio)
        minio.mc("admin group add old staff ann")
        minio.mc("admin policy attach old readonly --group staff")
        # MinIO's console makes keys with the temporary credentials of its user.
        log_in(minio, "session", "ann")
        add = f"admin user svcacct add session ann --secret-key {SECRET_KEY} --access-key"
        soon, later = (datetime.now(UTC) + timedelta(days=days) for days in (2, 200))
        minio.mc(f"{add} of-session")
        minio.mc(f"{add} extended --expiry {soon:%Y-%m-%d}")
        minio.mc(f"admin user svcacct edit old extended --expiry {later:%Y-%m-%d}")
        minio.mc("admin group remove old staff ann")
        minio.mc("admin config set old scanner speed=slow")
        minio.shut_down()
        takeover.use(minio).start()

    assert not key_decisions.current().items
    assert all(may_read(client_with(name, SECRET_KEY)) for name in ("of-session", "extended"))
    assert access_keys.find_key("extended").ends_at > soon


def log_in(minio, alias, user):
    """Give `mc` an alias with temporary credentials of a user."""
    keys = {"aws_access_key_id": user, "aws_secret_access_key": SECRET_KEY}
    sts = boto3.client("sts", endpoint_url=minio.url, region_name="us-east-1", **keys)
    got = sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="console")["Credentials"]
    file = minio.directory / ".mc/config.json"
    config = json.loads(file.read_text())
    config["aliases"][alias] = config["aliases"]["old"] | {
        "accessKey": got["AccessKeyId"],
        "secretKey": got["SecretAccessKey"],
        "sessionToken": got["SessionToken"],
    }
    file.write_text(json.dumps(config))


@pytest.mark.parametrize(
    ("variable", "expected"),
    [
        (PLUGIN, {ANONYMOUS}),
        (UNKNOWN, set()),
        (("MINIO_IDENTITY_LDAP_SERVER_ADDR", "127.0.0.1:9"), OF_ROOT | {ANONYMOUS}),
    ],
)
def test_held_keys_work_once_a_person_turns_them_on(
    takeover, ordinary, monkeypatch, admin_client, variable, expected
):
    monkeypatch.setenv(*variable)
    takeover.use(ordinary).start()
    assert admitted() == expected and warnings() == {"minio_keys_held"}
    assert any(line.startswith("user ann (") for line in takeover.log)
    assert 'value="turn-on"' in admin_client.get(PAGE).text

    admin_client.post(f"{PAGE}keys/", {"decision": "turn-on"})

    takeover.start()
    assert admitted() == expected | OF_ROOT | OF_ANN and not warnings()


def test_variable_that_may_change_objects_is_refused(takeover, ordinary, monkeypatch):
    monkeypatch.setenv("MINIO_CASE_INSENSITIVE", "on")
    with pytest.raises(Refused, match="MINIO_CASE_INSENSITIVE is unknown"):
        takeover.use(ordinary).start()


def test_settings_for_all_buckets_are_kept(takeover, ordinary, monkeypatch, settings):
    monkeypatch.setenv("MINIO_KMS_AUTO_ENCRYPTION", "on")
    monkeypatch.setenv("MINIO_API_CORS_ALLOW_ORIGIN", "https://a.example,https://*.b.example")
    settings.RS3GW_CORS_ORIGINS = ["*"]
    takeover.use(ordinary).start()
    s3 = takeover.s3
    assert s3.put_object(Bucket="photos", Key="b")["ServerSideEncryption"] == "AES256"
    [rule] = s3.get_bucket_cors(Bucket="photos")["CORSRules"]
    assert rule["AllowedOrigins"] == ["https://a.example", "https://*.b.example"]

    settings.RS3GW_ENCRYPT_NEW_OBJECTS = True
    s3.create_bucket(Bucket="later")
    assert s3.put_object(Bucket="later", Key="b")["ServerSideEncryption"] == "AES256"
    assert s3.create_multipart_upload(Bucket="later", Key="c")["ServerSideEncryption"] == "AES256"


def test_upgraded_node_warns_and_turns_keys_off_when_asked(takeover, ordinary, monkeypatch, capsys):
    monkeypatch.setenv(*UNKNOWN)
    with rules_of_0_5_0():
        takeover.use(ordinary).start()
    own, _ = access_keys.create_access_key(name="made here")

    takeover.start()
    assert admitted() == ADMITTED and warnings() == {"minio_keys_to_review"}
    call_rs3gw("takeover", "keys")
    assert "key-of-ann" in capsys.readouterr().out
    call_rs3gw("takeover", "turn-off-keys")

    assert admitted() == set() and access_keys.find_key(own.access_key_id).is_enabled
    [bucket] = (item for item in key_decisions.current().items if item.kind == "bucket")
    assert json.loads(bucket.removed_policy)["Statement"]
    access_keys.enable_access_key(access_keys.find_key("ann"))
    minio_catalog.path().unlink()
    takeover.start()
    assert admitted() == {"ann"} and not warnings()


def test_upgraded_node_without_minios_files_says_that_it_does_not_know(
    takeover, ordinary, monkeypatch, admin_client
):
    monkeypatch.setenv("MINIO_API_ROOT_ACCESS", "off")
    with rules_of_0_5_0():
        takeover.use(ordinary).start()
    takeover.copy()
    shutil.rmtree(takeover.drives[0] / ".minio.sys")

    takeover.start()
    assert warnings() == {"minio_keys_to_review", "minio_keys_unknown"}
    assert {item.name for item in key_decisions.current().items} == OF_ROOT
    assert "It is unknown whether" in admin_client.get(PAGE).text
    call_rs3gw("takeover", "keep-keys")

    takeover.start()
    assert admitted() == ADMITTED and not warnings()


def test_upgraded_node_names_the_root_key_that_minios_file_had_replaced(
    takeover, ordinary, monkeypatch
):
    with rules_of_0_5_0():
        takeover.use(ordinary).start()
    access_keys.create_access_key(name="first", access_key_id="minioadmin")
    monkeypatch.setenv(minio_variables.REPLACED_ROOT_USER, "minioadmin")
    takeover.start()
    assert [item.name for item in key_decisions.current().items] == ["minioadmin"]


def test_review_of_a_node_that_takes_no_writes_yet_is_sent_later(takeover, ordinary, monkeypatch):
    monkeypatch.setenv(*PLUGIN)
    with rules_of_0_5_0():
        takeover.use(ordinary).start()
    with mock.patch.object(cluster_selectors, "write_refusal_reason", return_value="starting"):
        takeover.start()
        assert warnings() == {"minio_keys_to_review"} and not key_records.publish()
    before = key_decisions.current()

    tasks.publish_key_review()

    assert not key_records.RECORDS.current(actor=0) and key_decisions.current() == before


def test_move_over_s3_turns_keys_off_if_minio_asks_a_plugin(move):
    move.old.create_bucket(Bucket=move.bucket)
    move.mc(f"admin user add old ann {SECRET_KEY}")
    config = ServerConfig.parse(f"policy_plugin url={PLUGIN[1]}")
    with mock.patch.object(RunningMinio, "config", return_value=config):
        items = move.start()
    assert "plugin" in items["key ann"].notes[0] and not access_keys.find_key("ann").is_enabled
