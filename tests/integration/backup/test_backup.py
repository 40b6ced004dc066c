"""A backup restores its node completely or not at all."""

import io
import json
import secrets

import pytest
from django.contrib.auth import get_user_model
from django.core.management import call_command

from cluster.models import Node
from cluster.services import joining
from replication.log.writes import bucket_writes, object_writes
from replication.models import AppliedActor
from replication.models.register import Register
from rs3gw.backup import services as backup
from rs3gw.backup import tables
from rs3gw.backup.backup_encryption import BackupKey, read_key
from rs3gw.backup.core.backup_format import BackupDamaged, BackupError
from rs3gw.bodies import body_reads
from rs3gw.common import identity, node_confirmation
from rs3gw.config import services as config
from rs3gw.s3.accounts import access_keys, sessions
from rs3gw.s3.models import AccessKey
from rs3gw.storage import clock_shards, selectors, usage
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.live_usage import LiveUsage
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.helpers.servers import free_port
from tests.integration.s3.in_process import client_with
from tests.integration.s3.sample_policies import READ, allowed
from tests.integration.s3.session_clients import using

KEY = BackupKey("k" * 64, is_passphrase=False)
LARGE = secrets.token_bytes(300_000)


@pytest.fixture
def node(transactional_db, settings):
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    clock_shards.init_clock()
    joining.start()
    bucket = bucket_writes.create_bucket(name="photos")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    for data in (b"small", LARGE):
        put("k", data)
    get_user_model().objects.create_superuser("ann", password="a long password")
    access_keys.create_access_key(access_key_id="KEYOFTHENODE", secret_key="its secret key")
    yield identity.load()
    identity.path().unlink(missing_ok=True)
    identity.load.cache_clear()


def put(key, data):
    bucket = Bucket.objects.get(name="photos")
    headers = ObjectHeaders(metadata={"name": "Grüße"}, tags={"a": "b"})
    return object_writes.put_object(
        bucket=bucket, key=key, body=blobs.stage([data]), headers=headers
    )


def read(key):
    entry = selectors.find_entry(Bucket.objects.get(name="photos"), key)
    return None if entry is None else b"".join(body_reads.open_body(entry))


def made(key=KEY, **options):
    file = io.BytesIO()
    backup.create(file, key, **{"has_bodies": True, **options})
    return file.getvalue()


def restore(data, key=KEY, *, is_replacing=True):
    return backup.restore(io.BytesIO(data), key, is_replacing=is_replacing)


def test_restored_node_has_all_data_and_new_writer_id(node):
    data = made()
    assert backup.verify(io.BytesIO(data), KEY).totals.bodies == 1
    put("later", b"x")
    bucket_writes.create_bucket(name="later")
    get_user_model().objects.all().delete()
    blobs.file_path(selectors.find_entry(Bucket.objects.get(name="photos"), "k").sha256).unlink()
    with pytest.raises(BackupError, match="--replace"):
        restore(data, is_replacing=False)

    assert node_confirmation.is_confirmed()
    summary = restore(data)
    assert not node_confirmation.is_confirmed()
    assert (summary.totals.bodies, summary.totals.body_bytes) == (1, len(LARGE))
    assert (read("k"), read("later")) == (LARGE, None)
    assert list(Bucket.objects.values_list("name", "versioning")) == [("photos", "Enabled")]
    assert ObjectVersion.objects.filter(key="k").count() == 2
    assert get_user_model().objects.get().check_password("a long password")
    assert access_keys.decrypt_secret(AccessKey.objects.get()) == "its secret key"
    assert identity.load().node_id == node.node_id and identity.load().actor != node.actor
    clock_shards.init_clock()
    entry = put("after", b"x")
    assert entry.actor & ~0xFF == identity.load().actor and entry.seq == 1
    assert AppliedActor.objects.filter(actor=node.actor).exists()
    # In a region it would copy the index before it is a member.
    assert Node.objects.get(is_self=True).actor != identity.load().actor


def test_usage_is_exact_right_after_a_restore(node):
    usage.measure()
    put("not yet in the sums", b"12")
    data = made()
    put("later", b"x")
    restore(data)
    for _ in range(2):
        assert LiveUsage("account", "root").read().size_bytes == len(LARGE) + 7
        usage.measure()
    assert selectors.total_usage() == (3, len(LARGE) + 7)


def test_backup_without_bodies_restores_everything_except_objects(node):
    restore(made(has_bodies=False))
    assert Bucket.objects.get().versioning == "Enabled"
    assert Register.objects.exists() and not ObjectVersion.objects.exists()
    assert read("k") is None
    put("k", b"new")
    assert read("k") == b"new"
    known = tables.backed_up_models(has_index=False)
    for model in known.values():
        for field in model._meta.concrete_fields:
            target = field.related_model
            assert target is None or target._meta.label_lower in known, f"{model} needs {target}"


@pytest.mark.parametrize("has_bodies", [True, False])
def test_restore_keeps_configuration_and_sts_sessions(node, has_bodies):
    wanted = {
        "policies": {"read": {"policy": json.loads(READ)}},
        "groups": {"staff": {"attached_policies": ["read"]}},
        "users": {"shop": {"account_id": "root", "groups": ["staff"]}},
        "access_keys": {
            "SHOP": {"owner": "shop", "policy": json.loads(READ), "secret_from_env": "S"}
        },
        "buckets": {"photos": {"history": {"days": 3}}},
        "notification_targets": {
            "hook": {"endpoint": "http://127.0.0.1:9", "secret_from_env": "S"}
        },
    }
    config.apply(config.plan(wanted), secret_of=lambda _: "s" * 16, author="")
    sts = client_with("SHOP", "s" * 16, service="sts")
    running, ended = sts.get_session_token(), sts.get_session_token()
    sessions.revoke_sessions(access_key_id=ended["Credentials"]["AccessKeyId"])
    exported = config.export()

    restore(made(has_bodies=has_bodies))

    put("cat", b"x")
    assert (allowed(using(running)), allowed(using(ended))) == ({"read"}, set())
    assert config.export() == exported
    assert config.plan(exported, is_pruning=True).changes == ()


def test_invalid_backup_leaves_node_unchanged(node, tmp_path, settings):
    data = made()
    half = len(data) // 2
    for text in (data[:half] + bytes([data[half] ^ 1]) + data[half + 1 :], data + b"x"):
        with pytest.raises(BackupError, match="damaged"):
            backup.verify(io.BytesIO(text), KEY)
    with pytest.raises(BackupError, match="damaged"):
        restore(data[:-70_000])
    with pytest.raises(BackupError, match="not a backup"):
        restore(b"PK" + data)
    with pytest.raises(BackupError, match="key is wrong"):
        backup.verify(io.BytesIO(data), BackupKey("another" * 9, is_passphrase=False))
    phrase = tmp_path / "phrase"
    phrase.write_text("correct horse battery\n")
    with pytest.raises(BackupError, match="key file"):
        restore(data, read_key("", str(phrase)))
    spoken = made(read_key("", str(phrase)), has_bodies=False)
    assert backup.verify(io.BytesIO(spoken), read_key("", str(phrase))).totals.rows

    settings.SECRET_KEY = "the key of another machine, 32 bytes"
    with pytest.raises(BackupError, match="backup secrets"):
        restore(data)
    found = backup.read_secrets(io.BytesIO(data), KEY)
    [path] = [p for p in backup.write_secrets(found, tmp_path) if p.name == "secret_key"]
    assert path.stat().st_mode & 0o77 == 0
    assert read("k") == LARGE and identity.load() == node and node_confirmation.is_confirmed()


def test_command_creates_and_verifies_backup(node, tmp_path):
    key, file, said = tmp_path / "key", tmp_path / "file", io.StringIO()
    key.write_text(secrets.token_hex(32))
    for action in ("create", "verify"):
        call_command("backup", action, str(file), "--key-file", str(key), stdout=said)

    made, checked = said.getvalue().splitlines()
    assert "Created" in made and "is intact" in checked
    assert made.partition(": ")[2] == checked.partition(": ")[2]


def test_backup_file_is_created_atomically(node, tmp_path, monkeypatch):
    path, summary = backup.create_file(tmp_path, KEY, has_bodies=True)
    assert path.name.startswith(node.node_id) and path.stat().st_mode & 0o77 == 0
    assert summary.totals.damaged == 0
    with pytest.raises(BackupError, match="already exists"):
        backup.create_file(path, KEY, has_bodies=True)
    entry = selectors.find_entry(Bucket.objects.get(name="photos"), "k")
    blobs.file_path(entry.sha256).write_bytes(b"rotten")
    _, summary = backup.create_file(tmp_path / "second", KEY, has_bodies=True)
    assert summary.totals.damaged == 1
    with (tmp_path / "second").open("rb") as file:
        assert backup.verify(file, KEY).totals.damaged == 1
    monkeypatch.setattr(backup.Writer, "body", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        backup.create_file(tmp_path / "third", KEY, has_bodies=True)
    assert sorted(p.name for p in tmp_path.iterdir()) == sorted([path.name, "second"])


def test_invalid_column_value_raises_backup_damaged(db):
    with pytest.raises(BackupDamaged, match="is invalid"):
        tables.Loader(has_index=False).insert_rows("auth.group", ["id", "name"], [["x", "ops"]])
