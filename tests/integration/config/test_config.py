"""The configuration as a file: exported, planned, applied; by command and by REST."""

import json

import pytest
import yaml
from django.core.management import base

from replication.log.writes import bandwidth_limits, bucket_writes
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.models.register import Register
from replication.regions.rules import rule_writes
from rs3gw.config import services
from rs3gw.config.core.document import BadConfiguration
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.storage.models import Bucket
from tests.helpers.command_lines import CommandFailed, call_rs3gw

SECRETS = {"ALICE_KEY": "alice's own secret", "EU_KEY": "k" * 40, "COLD_KEY": "cold secret"}
READING = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}],
}
PUBLIC = {
    "Statement": [
        {
            "Effect": "Allow",
            "Principal": "*",
            "Action": "s3:GetObject",
            "Resource": "arn:aws:s3:::photos/*",
        }
    ]
}
WANTED = """
region: us-east-1
users:
  alice:
    email: Alice@example.com
  bob:
    account_id: alice
    is_enabled: false
    policies:
      reading: {Version: 2012-10-17, Statement: [{Effect: Allow, Action: "*", Resource: "*"}]}
access_keys:
  ALICEKEY:
    owner: alice
    name: laptop
    secret_from_env: ALICE_KEY
    ends_at: "2099-01-01T01:00:00+01:00"
buckets:
  photos:
    owner: alice
    versioning: Enabled
    consistency: {write: sync, degrade_after_seconds: 60}
    conflict_resolution: {strategy: custom, resolver: largest; newest}
    backpressure: {policy: delay}
    delete_guard: {count: 5}
    policy:
      Statement:
        - {Effect: Allow, Principal: "*", Action: s3:GetObject, Resource: "arn:aws:s3:::photos/*"}
  logs:
regions:
  eu-west-1: {endpoints: ["127.0.0.5:9"], secret_from_env: EU_KEY}
  cold:
    kind: s3
    endpoints: [https://127.0.0.7:9/]
    access_key: AKIACOLD
    secret_from_env: COLD_KEY
rules:
  photos-to-eu:
    bucket: photos
    region: eu-west-1
    filter: {tags: {keep: "yes"}, prefix: a/}
    schedule: [{days: [mon], from: 22:00, to: 06:00, bytes_per_second: 0}]
    copies_existing: false
  photos-to-cold: {bucket: photos, region: cold, priority_class: bulk}
bandwidth:
  node: {bytes_per_second: 1048576}
  region/eu-west-1: {bytes_per_second: 4096}
alert_rules:
  Rs3gwDiskFull: {title: A disk fills up, measure: disk_used, threshold: 80, severity: info}
"""


@pytest.fixture(autouse=True)
def _connection_of_the_test_stays_open(monkeypatch):
    """A command that ends closes its connections, which are those of this process."""
    monkeypatch.setattr(base.connections, "close_all", lambda: None)


@pytest.fixture
def wanted(tmp_path, node, monkeypatch):
    for name, secret in SECRETS.items():
        monkeypatch.setenv(name, secret)
    path = tmp_path / "region.yaml"
    path.write_text(WANTED)
    return path


def run(capsys, *arguments):
    """Return the status and the output of `rs3gw config`."""
    try:
        call_rs3gw("config", *arguments)
    except CommandFailed as stop:
        return stop.status, capsys.readouterr().out
    return 0, capsys.readouterr().out


def test_applied_configuration_is_exported_unchanged(wanted, tmp_path, capsys):
    status, said = run(capsys, "plan", wanted)
    assert status == 2
    assert "+ bucket photos" in said
    assert "12 to create, 0 to change, 0 to delete." in said
    assert Bucket.objects.count() == 0

    assert run(capsys, "apply", wanted, "--yes")[0] == 0

    assert run(capsys, "plan", wanted) == (
        0,
        "Nothing to change: everything is as the configuration says.\n",
    )
    key = AccessKey.objects.get()
    assert (key.owner, access_keys.decrypt_secret(key)) == ("alice", SECRETS["ALICE_KEY"])
    assert key.ends_at.isoformat() == "2099-01-01T00:00:00+00:00"
    assert json.loads(S3User.objects.get(user_id="bob").policies["reading"]) == READING
    rule = BucketReplicationConfig.objects.get(name="photos-to-eu")
    assert rule.since_hlc > 0
    assert rule.schedule[0]["from"] == "22:00"
    assert bucket_writes.get_backpressure(Bucket.objects.get(name="photos")) == {"policy": "delay"}

    exported = tmp_path / "exported.yaml"
    assert run(capsys, "export", "--output", exported)[0] == 0
    text = exported.read_text()
    assert not any(secret in text for secret in (*SECRETS.values(), "AKIACOLD"))
    told = yaml.safe_load(text)
    assert told["buckets"]["photos"]["policy"] == PUBLIC
    assert told["buckets"]["logs"] == {}
    named = {"bucket": "photos", "region": "cold", "priority_class": "bulk"}
    [rules] = [kind for kind in services.KINDS if kind.section == "rules"]
    assert told["rules"]["photos-to-cold"] | {"existing_copies": "update"} == rules.defaults | named

    before = set(Register.objects.values_list("scope", "name", "hlc"))
    assert run(capsys, "apply", exported, "--prune", "--yes")[0] == 0
    assert set(Register.objects.values_list("scope", "name", "hlc")) == before


def test_apply_reverts_drift_and_prune_removes_extras(wanted, tmp_path, capsys):
    run(capsys, "apply", wanted, "--yes")
    exported = tmp_path / "exported.yaml"
    run(capsys, "export", "-o", exported)
    photos = Bucket.objects.get(name="photos")
    bucket_writes.put_backpressure(photos, {"policy": "reject"}, author="olga")
    bucket_writes.delete_bucket_setting(bucket=photos, name="policy")
    users.put_user_policy(users.get_user("alice"), "more", json.dumps(READING))
    cold = ReplicationRegion.objects.get(name="cold")
    rule_writes.save_rule(name="logs-to-cold", bucket="logs", region=cold)
    rule_writes.pause_rule(BucketReplicationConfig.objects.get(name="photos-to-eu"), author="olga")
    bandwidth_limits.lift_limit(scope="bucket", name="logs", seconds=60)

    status, said = run(capsys, "plan", exported)
    assert status == 2
    assert 'backpressure: {"policy": "reject"} -> {"policy": "delay"}' in said
    assert "kept without --prune: policies of user alice, rule logs-to-cold." in said
    assert run(capsys, "apply", exported, "--yes", "--prune")[0] == 0

    told = json.loads(run(capsys, "export", "--json")[1])
    assert told == yaml.safe_load(exported.read_text())
    # Of an operator's steps for the moment, a configuration says nothing.
    assert BucketReplicationConfig.objects.get(name="photos-to-eu").is_paused


def test_invalid_file_reports_all_errors_and_changes_nothing(node, wanted, capsys):
    given = {
        "users": {"alice": {"emial": "x"}, "bob": {"email": "nowhere"}},
        "access_keys": {"KEY": {"is_enabled": "perhaps"}, "OLD": {"ends_at": "soon"}},
        "buckets": {
            "X": {},
            "okay": {"backpressure": {"policy": "maybe"}},
            "also": {"consistency": {"write": "most"}},
        },
        "regions": {"eu": {"endpoints": ["nowhere"]}, "us": {}},
        "rules": {
            "r": {"bucket": "okay", "region": "eu", "filter": {"size": 1}},
            "s": {"compression_level": 99},
        },
        "bandwidth": {
            "node": {"bytes_per_second": 5},
            "rule/r": {"bytes_per_second": 5000},
            "bucket/okay": None,
        },
        "nodes": {},
    }
    with pytest.raises(BadConfiguration) as refused:
        services.plan(given)
    lines = refused.value.message.splitlines()
    assert len(lines) == 15
    for reason in (
        "user alice: there is no field emial",
        "is_enabled: Write true or false",
        "policy must be none, delay or reject",
    ):
        assert reason in refused.value.message

    for given, reason in (
        ({"region": "eu-west-1"}, "Remove the line `region`"),
        (
            {"rules": {"r": {"bucket": "gone", "region": "eu"}}},
            "its bucket is gone, which is not in buckets",
        ),
        ({"access_keys": {"NEW": {}}}, "access key NEW: it is new and needs secret_from_env"),
        ([], "A configuration has sections"),
    ):
        with pytest.raises(BadConfiguration, match=reason):
            services.plan(given)
    assert Register.objects.count() == 0


def test_failed_apply_reports_progress_and_resumes_on_next_run(wanted, capsys, monkeypatch):
    monkeypatch.delenv("EU_KEY")
    with pytest.raises(CommandFailed, match="The secret EU_KEY is missing; nothing was changed"):
        call_rs3gw("config", "apply", str(wanted), "--yes")
    assert Bucket.objects.count() == 0

    monkeypatch.setenv("EU_KEY", "too short")
    with pytest.raises(
        CommandFailed, match="region eu-west-1: A pairing key has .* 6 of 12 changes"
    ):
        call_rs3gw("config", "apply", str(wanted), "--yes")
    monkeypatch.setenv("EU_KEY", SECRETS["EU_KEY"])
    assert run(capsys, "apply", wanted, "--yes")[0] == 0
    assert run(capsys, "plan", wanted)[0] == 0


def test_replicated_bucket_keeps_versioning_until_its_rules_are_removed(wanted, capsys):
    assert run(capsys, "apply", wanted, "--yes")[0] == 0
    suspended = WANTED.replace("versioning: Enabled", "versioning: Suspended")
    wanted.write_text(suspended)
    with pytest.raises(CommandFailed, match="rules first: photos-to-cold, photos-to-eu. 0 of 1"):
        call_rs3gw("config", "apply", str(wanted), "--yes")
    before, _, rest = suspended.partition("rules:\n")
    wanted.write_text(f"{before}rules: {{}}\nbandwidth:{rest.partition('bandwidth:')[2]}")
    assert run(capsys, "apply", wanted, "--yes", "--prune")[0] == 0
    assert Bucket.objects.get(name="photos").versioning == "Suspended"


@pytest.mark.parametrize(
    ("section", "released"),
    [
        ("bandwidth", "{bytes_per_second: 0, schedule: [], per_node: false}"),
        (
            "storage_classes",
            "{endpoint: '', bucket: '', prefix: '', brings_back: false, endpoint_class: ''}",
        ),
        (
            "alert_rules",
            "{title: '', measure: '', threshold: 0, clears_at: -1, for_seconds: 300, "
            "severity: warning, repeat_seconds: 86400, is_enabled: true, channels: []}",
        ),
        (
            "regions",
            "{kind: rs3gw, endpoints: [], label: '', priority: 1, is_enabled: true, "
            "signing_region: us-east-1, addressing: path, creates_buckets: true, "
            "has_same_accounts: true, access_key: '', secret_from_env: ''}",
        ),
    ],
)
def test_config_fields_keep_released_order_types_and_defaults(section, released):
    [kind] = [kind for kind in services.KINDS if kind.section == section]
    assert repr(kind.defaults) == repr(yaml.safe_load(released))


def test_usage_errors_exit_with_1_and_apply_needs_confirmation(wanted, capsys):
    assert run(capsys, "plan", wanted, "--prnue")[0] == 1
    assert run(capsys, "plan", "nowhere.yaml")[0] == 1
    with pytest.raises(CommandFailed, match="then add --yes"):
        call_rs3gw("config", "apply", str(wanted))


def test_shared_region_can_be_referenced_but_not_changed(node):
    ReplicationRegion.objects.create(
        name="cold", kind="s3", endpoints=["https://127.0.0.7:9"], home="eu-west-1"
    )
    rule = {"bucket": "photos", "region": "cold"}

    assert services.export()["regions"] == {}
    assert services.plan({"regions": {}}, is_pruning=True).changes == ()
    assert len(services.plan({"buckets": {"photos": None}, "rules": {"r": rule}}).changes) == 2
    with pytest.raises(BadConfiguration, match="it was created in eu-west-1"):
        services.plan({"regions": {"cold": {"kind": "s3", "endpoints": ["http://127.0.0.8:9"]}}})


def test_rest_applies_configuration_with_secrets_from_request(wanted, console, client):
    def post(name, **body):
        return console.post(
            f"/api/config/{name}/", json.dumps(body), content_type="application/json"
        )

    planned = post("plan", configuration=WANTED)
    assert planned.status_code == 200
    assert len(planned.json()["changes"]) == 12
    assert post("apply", configuration=WANTED).json()["code"] == "BadConfiguration"

    assert post("apply", configuration=WANTED, secrets=SECRETS).status_code == 200

    told = console.get("/api/config/").json()
    assert post("plan", configuration=told, prune=True).json() == {"changes": [], "unnamed": []}
    as_yaml = console.get("/api/config?format=yaml")
    assert yaml.safe_load(as_yaml.content) == told
    assert Register.objects.filter(scope="region", author="olga").count() == 2
    console.logout()
    assert post("apply", configuration={}).status_code in (401, 403)
    assert console.get("/api/config/").status_code in (401, 403)


def test_apply_is_limited_to_permissions_of_the_role(wanted, console, client):
    def post(name, user, configuration):
        client.force_login(user)
        body = json.dumps({"configuration": configuration, "secrets": SECRETS})
        return client.post(f"/api/config/{name}/", body, content_type="application/json")

    viewer, operator = (
        people.make_person(username=r, role=r) for r in (Role.VIEWER, Role.OPERATOR)
    )
    buckets = {"buckets": {"photos": {"versioning": "Enabled"}}}

    assert post("plan", viewer, WANTED).status_code == 200
    assert post("apply", viewer, buckets).status_code == 403
    refused = post("apply", operator, WANTED)
    assert refused.status_code == 403
    assert "may not change" in refused.json()["message"]
    assert Bucket.objects.count() == 0
    assert post("apply", operator, buckets).status_code == 200
