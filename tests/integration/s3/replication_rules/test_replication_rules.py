"""Replication rules set through S3 are the same rows as those of the admin and the REST API."""

import pytest
from botocore.exceptions import ClientError

from replication.core.filters import ReplicationFilter
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig, ReplicationRegion, StorageClass
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.common import identity
from rs3gw.storage import clock_shards
from tests.integration.s3.in_process import client_of_views

ROLE = "arn:aws:iam::123456789012:role/copies"
PAIRING_KEY = "k" * 40


@pytest.fixture
def photos(db, monkeypatch):
    """A versioned bucket of a node that knows one remote region."""
    # There is no worker to ring for, and the bell's thread would keep a connection.
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    add_region("eu-west-1")
    bucket = bucket_writes.create_bucket(name="photos")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    return bucket


def add_region(name):
    return region_writes.save_region(name=name, endpoints=["127.0.0.1:1"], pairing_key=PAIRING_KEY)


@pytest.fixture
def s3(photos):
    return client_of_views()


def rule(rule_id="all", **more):
    return {
        "ID": rule_id,
        "Priority": 1,
        "Filter": {"Prefix": ""},
        "Status": "Enabled",
        "Destination": {"Bucket": "arn:aws:s3:::photos"},
        "DeleteMarkerReplication": {"Status": "Enabled"},
    } | more


def put(s3, *rules, role=ROLE):
    configuration = {"Role": role, "Rules": list(rules)}
    s3.put_bucket_replication(Bucket="photos", ReplicationConfiguration=configuration)


def read(s3):
    return s3.get_bucket_replication(Bucket="photos")["ReplicationConfiguration"]


def refusal(call, *arguments, **named):
    with pytest.raises(ClientError) as caught:
        call(*arguments, **named)
    error = caught.value.response["Error"]
    return error["Code"], error["Message"]


FULL = rule(
    "full",
    Priority=7,
    Filter={"And": {"Prefix": "a/", "Tags": [{"Key": "k", "Value": "v"}]}},
    DeleteMarkerReplication={"Status": "Disabled"},
    ExistingObjectReplication={"Status": "Enabled"},
    SourceSelectionCriteria={
        "SseKmsEncryptedObjects": {"Status": "Disabled"},
        "ReplicaModifications": {"Status": "Enabled"},
    },
    Destination={
        "Bucket": "arn:aws:s3:eu-west-1::copies",
        "Account": "123456789012",
        "StorageClass": "STANDARD_IA",
        "AccessControlTranslation": {"Owner": "Destination"},
        "ReplicationTime": {"Status": "Enabled", "Time": {"Minutes": 15}},
        "Metrics": {"Status": "Enabled", "EventThreshold": {"Minutes": 15}},
    },
)


def test_replication_configuration_round_trips_and_creates_rules(s3):
    second = rule(Destination={"Bucket": "arn:aws:s3:::copies"})
    put(s3, FULL, second)
    assert read(s3) == {"Role": ROLE, "Rules": [FULL, second]}
    row = BucketReplicationConfig.objects.get(name="photos:full").to_rule()
    assert (row.region, row.target_bucket, row.priority) == ("eu-west-1", "copies", 7)
    assert row.filter.matches("a/1", {"k": "v"}) and not row.filter.matches("a/1", {})
    assert (row.delete_markers, row.replica_changes, row.rpo_seconds) == (False, True, 900)
    assert row.storage_class == "STANDARD_IA"


def test_replication_into_storage_class_bucket_is_refused(s3):
    StorageClass.objects.create(uid="1", name="COLD", endpoint="eu-west-1", bucket="old-objects")
    code, message = refusal(put, s3, rule(Destination={"Bucket": "arn:aws:s3:::old-objects"}))
    assert (code, "storage class" in message) == ("InvalidRequest", True)
    assert not BucketReplicationConfig.objects.exists()


def test_v1_schema_rule_is_returned_as_v1(s3):
    first = {
        "ID": "old",
        "Prefix": "logs/",
        "Status": "Enabled",
        "Destination": {"Bucket": "arn:aws:s3:::photos"},
    }
    put(s3, first)
    assert read(s3)["Rules"] == [first]
    row = BucketReplicationConfig.objects.get()
    assert row.delete_markers and row.to_rule().filter.matches("logs/1", {})


def test_admin_only_rule_options_survive_get_and_put(s3):
    region = add_region("ap-south-1")
    native = {"compression": False, "bandwidth_bytes_per_second": 5000, "rpo_seconds": 90}
    rule_writes.save_rule(name="by-hand", bucket="photos", region=region, **native)
    configuration = read(s3)
    shown = configuration["Rules"][0]
    assert shown["ID"] == "by-hand"
    assert shown["Destination"]["Bucket"] == "arn:aws:s3:ap-south-1::photos"
    assert shown["Destination"]["ReplicationTime"]["Time"]["Minutes"] == 2

    revision = BucketReplicationConfig.objects.get().revision
    put(s3, shown)
    assert BucketReplicationConfig.objects.get().revision == revision, "nothing was changed"
    put(s3, shown | {"Status": "Disabled"})
    row = BucketReplicationConfig.objects.get()
    assert not row.is_enabled
    assert {name: getattr(row, name) for name in native} == native


def test_filter_not_expressible_in_xml_survives_get_and_put(s3):
    parts = [ReplicationFilter.prefix("a/"), ReplicationFilter.prefix("b/")]
    wanted = ReplicationFilter.and_([ReplicationFilter.prefix("a/x"), *parts])
    region = BucketReplicationConfig._meta.get_field("region").related_model.objects.get()
    rule_writes.save_rule(name="odd", bucket="photos", region=region, filter=wanted)
    shown = read(s3)["Rules"][0]
    assert shown["Filter"] == {"Prefix": "a/x"}
    put(s3, shown | {"Priority": 3})
    row = BucketReplicationConfig.objects.get().to_rule()
    assert (row.filter, row.priority) == (wanted, 3)


def test_admin_change_appears_in_get_bucket_replication(s3):
    put(s3, FULL)
    row = BucketReplicationConfig.objects.select_related("region").get()
    options = {"priority": 9, "rpo_seconds": 60, "filter": ReplicationFilter.prefix("b/")}
    rule_writes.save_rule(name=row.name, bucket="photos", region=row.region, **options)
    shown = read(s3)["Rules"][0]
    assert (shown["ID"], shown["Priority"], shown["Filter"]) == ("full", 9, {"Prefix": "b/"})
    assert shown["Destination"]["Metrics"]["EventThreshold"]["Minutes"] == 1


def test_put_replaces_and_delete_removes_all_rules(s3):
    put(s3, rule("one"), rule("two", Priority=2))
    put(s3, rule("two", Priority=2))
    assert BucketReplicationConfig.objects.get().name == "photos:two"
    s3.delete_bucket_replication(Bucket="photos")
    assert not BucketReplicationConfig.objects.exists()
    code, _ = refusal(s3.get_bucket_replication, Bucket="photos")
    assert code == "ReplicationConfigurationNotFoundError"
    s3.delete_bucket_replication(Bucket="photos")


def test_all_rules_to_a_region_can_move_to_another_bucket_at_once(s3):
    def rules(name):
        to = {"Bucket": f"arn:aws:s3:::{name}"}
        return [rule("b", Priority=2, Destination=to), rule("a", Destination=to)]

    put(s3, *rules("photos"))
    put(s3, *rules("copies"))
    assert read(s3)["Rules"] == rules("copies")
    apart = [rules("photos")[0], rules("copies")[1]]
    code, message = refusal(put, s3, *apart)
    assert code == "InvalidRequest" and "must have the same destination bucket" in message


def test_rule_without_an_id_gets_one(s3):
    put(s3, {name: value for name, value in rule().items() if name != "ID"})
    assert read(s3)["Rules"][0]["ID"]


def test_destination_arn_must_name_region_if_several_exist(s3):
    add_region("ap-south-1")
    code, message = refusal(put, s3, rule())
    assert code == "InvalidRequest" and "arn:aws:s3:REGION::photos" in message
    assert "ap-south-1, eu-west-1" in message
    named = rule(Destination={"Bucket": "arn:aws:s3:ap-south-1::photos"})
    put(s3, named)
    assert BucketReplicationConfig.objects.get().region.name == "ap-south-1"
    code, message = refusal(put, s3, rule(Destination={"Bucket": "arn:aws:s3:mars::photos"}))
    assert code == "InvalidRequest" and "mars" in message


TAGS = {"Tag": {"Key": "k", "Value": "v"}}
BOTH = [rule("a"), rule("b")]
REFUSED = [
    ([rule(Filter=TAGS)], "InvalidRequest", "Delete marker replication is not supported"),
    (BOTH, "InvalidRequest", "Found duplicate priority 1."),
    ([rule("a"), rule("a", Priority=2)], "InvalidArgument", "Rule ID must be unique"),
    ([rule("x" * 256)], "InvalidArgument", "ID length should not exceed"),
    ([rule(Destination={"Bucket": "photos"})], "InvalidArgument", "Invalid bucket ARN."),
    ([rule(Status="On")], "MalformedXML", "did not validate"),
]


@pytest.mark.parametrize(("rules", "code", "message"), REFUSED)
def test_configuration_invalid_at_aws_is_refused(s3, rules, code, message):
    found = refusal(put, s3, *rules)
    assert found[0] == code and message in found[1]
    assert not BucketReplicationConfig.objects.exists()


@pytest.mark.parametrize("name", ["Priority", "DeleteMarkerReplication"])
def test_rule_with_filter_requires_other_v2_elements(s3, name):
    lacking = {key: value for key, value in rule().items() if key != name}
    code, message = refusal(put, s3, lacking)
    assert code == "InvalidRequest"
    assert message.startswith(f"{name} must be specified for this version")


def test_put_replication_requires_versioning(s3, photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Suspended")
    code, message = refusal(put, s3, rule())
    assert code == "InvalidRequest" and "Versioning must be 'Enabled'" in message


def test_versioning_cannot_be_suspended_while_rules_exist(s3):
    suspended = {"Bucket": "photos", "VersioningConfiguration": {"Status": "Suspended"}}
    put(s3, rule())
    code, message = refusal(s3.put_bucket_versioning, **suspended)
    assert (code, "photos:all" in message) == ("InvalidBucketState", True)
    assert s3.get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"
    s3.delete_bucket_replication(Bucket="photos")
    s3.put_bucket_versioning(**suspended)


def test_rule_on_unversioned_bucket_does_not_block_versioning_changes(s3):
    bucket_writes.create_bucket(name="plain")
    rule_writes.save_rule(name="plain", bucket="plain", region=ReplicationRegion.objects.get())
    for status in ("Suspended", "Enabled"):
        s3.put_bucket_versioning(Bucket="plain", VersioningConfiguration={"Status": status})
