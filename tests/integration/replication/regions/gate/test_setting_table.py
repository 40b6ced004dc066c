"""Every declared bucket setting works on each interface, and goes only where it is declared to."""

import json
from typing import NamedTuple

import pytest
from botocore import xform_name

from replication.core import setting_table
from replication.core.setting_table import SETTINGS, BucketSetting, Scope, Standby
from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import copy_on_join
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.writes import bucket_writes
from replication.models import CopyJob, ReplicationEventRecord
from replication.regions.rules import rule_writes
from replication.repair.anti_entropy.index_queries import control_state_checksum
from rs3gw.common.errors import Rs3gwError
from rs3gw.config import services as configuration
from rs3gw.config.core.document import BadConfiguration
from rs3gw.importing.minio.core import setting_conversion
from rs3gw.notifications import targets
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.core import operation_routing
from rs3gw.s3.operations import OPERATIONS
from rs3gw.s3.setting_handlers import handlers
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler
from rs3gw.storage.selectors import get_bucket
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put
from tests.integration.s3.in_process import client_with


class Example(NamedTuple):
    """One value of a setting: as a document, in the admin's form, and on the bucket's page."""

    document: str
    form: dict
    shown: str
    # Only where the configuration file does not take the document under the setting's name.
    in_file: dict | None = None


def nested(path, content):
    for name in reversed(path.split("/")):
        content = f"<{name}>{content}</{name}>"
    return content


POLICY = {
    "Statement": [
        {
            "Effect": "Allow",
            "Principal": "*",
            "Action": "s3:GetObject",
            "Resource": "arn:aws:s3:::photos/*",
        }
    ]
}
GRANTEE = (
    '<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group">'
    "<URI>http://acs.amazonaws.com/groups/global/AuthenticatedUsers</URI></Grantee>"
)
ACL = nested(
    "AccessControlPolicy",
    nested("Owner/ID", "root")
    + nested("AccessControlList/Grant", f"{GRANTEE}<Permission>READ</Permission>"),
)
EXAMPLES = {
    "history": Example('{"days": 7}', {"days": "7"}, "Kept for 7 days"),
    "versioning": Example(
        nested("VersioningConfiguration/Status", "Enabled"),
        {"is_on": "on"},
        "On: overwritten",
        {"versioning": "Enabled"},
    ),
    "object_lock": Example(
        nested("ObjectLockConfiguration/ObjectLockEnabled", "Enabled"),
        {"is_understood": "on"},
        "On.",
    ),
    "encryption": Example(
        nested(
            "ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm",
            "AES256",
        ),
        {"is_on": "on"},
        "New objects are encrypted",
    ),
    "tagging": Example(
        nested("Tagging/TagSet/Tag", "<Key>team</Key><Value>red</Value>"),
        {"tags": "team=red"},
        "team = red",
    ),
    "quota": Example(
        '{"quota_bytes": 2048}', {"quota_size": "2 KiB"}, "2.0 KiB", {"quota_bytes": "2 KiB"}
    ),
    "lifecycle": Example(
        nested(
            "LifecycleConfiguration/Rule",
            "<Status>Enabled</Status><Filter/>" + nested("Expiration/Days", "9"),
        ),
        {"rule_id": "old", "days": "9", "is_enabled": "on"},
        "delete objects after 9 days",
    ),
    "conflict_resolution": Example(
        '{"strategy": "first_write_wins"}', {"strategy": "first_write_wins"}, "keep the oldest"
    ),
    "backpressure": Example('{"policy": "reject"}', {"policy": "reject"}, "refuse writes"),
    "delete_guard": Example('{"count": 77}', {"count": "77"}, "more than 77,"),
    "remote_copy": Example('{"needs_no_copy": true}', {"needs_no_copy": "on"}, "Needs no copy"),
    "public_access_block": Example(
        nested("PublicAccessBlockConfiguration/IgnorePublicAcls", "true"),
        {"ignore_public_acls": "on"},
        "Ignore public access control lists",
    ),
    "policy": Example(
        json.dumps(POLICY), {"text": json.dumps(POLICY)}, "Allow everybody", {"policy": POLICY}
    ),
    "cors": Example(
        nested(
            "CORSConfiguration/CORSRule",
            "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>",
        ),
        {"origins": "*", "methods": "PUT"},
        "* may send PUT",
    ),
    "ownership": Example(
        nested("OwnershipControls/Rule/ObjectOwnership", "BucketOwnerPreferred"),
        {"owner": "BucketOwnerPreferred"},
        "if the writer agrees",
    ),
    "acl": Example(ACL, {"text": ACL}, "AuthenticatedUsers: read"),
    "logging": Example(
        nested(
            "BucketLoggingStatus/LoggingEnabled",
            "<TargetBucket>photos</TargetBucket><TargetPrefix>logs/</TargetPrefix>",
        ),
        {"bucket": "photos", "prefix": "logs/"},
        "Written to photos/logs/",
    ),
    "notification": Example(
        nested(
            "NotificationConfiguration/QueueConfiguration",
            "<Queue>arn:aws:sqs:::hook</Queue><Event>s3:ObjectCreated:*</Event>",
        ),
        {"target": "hook", "events": "s3:ObjectCreated:*"},
        "all keys to hook",
    ),
    "website": Example(
        nested("WebsiteConfiguration/IndexDocument/Suffix", "home.html"),
        {"index_name": "home.html"},
        "Index document: home.html",
    ),
    "website_domain": Example('{"domain": "www.a.test"}', {"domain": "www.a.test"}, "www.a.test"),
    "consistency": Example(
        '{"read": "quorum"}', {"read": "quorum", "degrade_after_seconds": "0"}, "asks most nodes"
    ),
}
PAGE = "/admin/buckets/settings/?bucket=photos"
REST = "/api/buckets/photos/settings/"
JSON = "application/json"


@pytest.fixture
def photos(regions, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    # A target that is off gets no test message.
    targets.save("hook", {"endpoint": "http://127.0.0.1:9/", "is_enabled": False}, author="")
    return bucket_writes.create_bucket(name="photos")


@pytest.fixture
def console(photos, admin_client):
    return admin_client


def summary(name, bucket="photos"):
    return " ".join(handlers.get_handler(name).summary(get_bucket(bucket)))


def stored(bucket="photos"):
    return bucket_writes.get_bucket_settings(get_bucket(bucket))


def each_example():
    """Yield each example, and check afterwards that its setting has been set."""
    # History turns versioning on, and Object Lock needs it.
    for name in sorted(handlers.EDITABLE, key=lambda name: name != "versioning"):
        example = EXAMPLES[name]
        assert example.shown not in summary(name)
        yield name, example
        assert example.shown in summary(name), name


def set_all():
    for name, example in each_example():
        handlers.get_handler(name).write(get_bucket("photos"), example.document, author="")


def test_setting_must_declare_its_scope():
    with pytest.raises(TypeError, match="scope"):
        BucketSetting(name="new", standby=Standby.SAME)
    with pytest.raises(ValueError, match="why_local"):
        BucketSetting(name="new", scope=Scope.REGION, standby=Standby.SAME)


def test_released_settings_keep_their_scope():
    """Nodes of other releases apply the same scopes, so these must not change."""
    released = {
        Scope.REGION: "delete_guard history lifecycle logging notification quota replication",
        Scope.COPIES: "acl object_lock ownership policy public_access_block",
        Scope.DESTINATIONS: (
            "backpressure conflict_resolution consistency cors encryption tagging versioning"
        ),
    }
    for scope, names in released.items():
        assert {SETTINGS[name].scope for name in names.split()} == {scope}


def test_settings_withheld_from_standby_are_all_region_local():
    own = {name for name, setting in SETTINGS.items() if setting.standby is Standby.OWN}
    assert all(SETTINGS[name].is_local for name in own)
    assert own.isdisjoint({"history", "quota", "lifecycle", "notification"})


def test_declared_s3_operations_are_routed():
    for api in setting_table.S3_APIS:
        for method, operation in api.operations().items():
            query = {api.parameter: ""}
            assert (
                operation_routing.resolve_operation(
                    method, operation_routing.Target("b"), query, is_copy=False
                )
                == operation
            )
            assert operation in OPERATIONS


def test_s3_client_sets_every_s3_setting(photos):
    key, secret = access_keys.create_access_key()
    s3, body = client_with(key.access_key_id, secret, parameter_validation=False), []

    def send_example(request, **_):
        if request.method == "PUT":
            request.data = body.pop()
            for name in [name for name in request.headers if "checksum" in name.lower()]:
                del request.headers[name]
            del request.headers["Content-MD5"]

    s3.meta.events.register("before-sign.s3", send_example)
    for name, example in each_example():
        if (api := SETTINGS[name].s3) is None:
            handlers.get_handler(name).write(get_bucket("photos"), example.document, author="")
            continue
        body.append(example.document.encode())
        getattr(s3, xform_name(api.put))(Bucket="photos")
        assert getattr(s3, xform_name(api.get))(Bucket="photos").keys() - {"ResponseMetadata"}


def test_admin_sets_and_shows_every_setting(console):
    for name, example in each_example():
        url = f"/admin/buckets/setting/?bucket=photos&name={name}"
        saved = console.post(url, example.form)
        assert saved.url == f"{PAGE}#tab-{handlers.get_handler(name).tab.lower()}", name
    page = console.get(PAGE).text
    assert [name for name in handlers.EDITABLE if EXAMPLES[name].shown not in page] == []


def test_rest_sets_and_removes_every_setting(console):
    def save(name, document):
        return console.put(f"{REST}{name}/", {"document": document}, content_type=JSON)

    for name, example in each_example():
        document = save(name, example.document).json()["document"]
        assert document == handlers.get_handler(name).read(get_bucket("photos")) != ""
        assert save(name, '{"wrong": 1}').status_code == 400, name
    permanent = {name for name in reversed(handlers.EDITABLE) if save(name, "").status_code != 200}
    assert permanent == {"versioning", "object_lock", "acl"}
    assert {name for name, text in console.get(REST).json().items() if text} == permanent


@pytest.mark.parametrize(
    "name", ["history", "conflict_resolution", "backpressure", "delete_guard", "consistency"]
)
def test_typed_rest_path_changes_the_same_setting(console, name):
    values, path = json.loads(EXAMPLES[name].document), name.replace("_", "-")
    assert console.put(f"/api/buckets/photos/{path}/", values, content_type=JSON).status_code == 200
    assert json.loads(console.get(REST).json()[name]) == values


def test_json_setting_refuses_malformed_documents(photos):
    wrong = ["<A/>", "[]", "[" * 5000, '{"days": true}', '{"count": 1e999}', '{"\\ud800": 1}']
    for name in (name for name in handlers.EDITABLE if SETTINGS[name].s3 is None):
        for document in wrong:
            with pytest.raises(Rs3gwError):
                handlers.get_handler(name).write(photos, document, author="")
    assert stored() == {}


def test_configuration_file_sets_every_setting_once(photos):
    fields = {}
    for name, example in each_example():
        value = example.document if SETTINGS[name].s3 else json.loads(example.document)
        fields |= example.in_file or {name: value}
        plan = configuration.plan({"buckets": {"photos": fields}})
        configuration.apply(plan, secret_of={}.get, author="")
    assert configuration.plan({"buckets": {"photos": fields}}).changes == ()
    exported = configuration.export()["buckets"]
    assert configuration.plan({"buckets": exported}).changes == ()
    assert exported["photos"].keys().isdisjoint({"lifecycle", "cors", "acl", "notification"})


def test_configuration_file_refuses_invalid_documents_in_the_plan(photos):
    for name in handlers.EDITABLE:
        for wrong in ("<Wrong/>", {"wrong": 1}):
            with pytest.raises(BadConfiguration):
                configuration.plan({"buckets": {"photos": {name: wrong}}})


def test_minio_import_sets_every_setting_that_minio_exports(photos):
    converter = setting_conversion.Converter("photos", [], (), {"hook"})
    files = {
        "quota": '{"size": 2048}',
        "notification": EXAMPLES["notification"].document.replace(
            "aws:sqs:::hook", "minio:sqs::hook:webhook"
        ),
    }
    for name in filter(handlers.EDITABLE.__contains__, setting_conversion.SETTINGS.values()):
        document = converter.convert(name, files.get(name, EXAMPLES[name].document).encode())
        handlers.get_handler(name).write(get_bucket("photos"), document, author="")
        assert EXAMPLES[name].shown in summary(name)


@pytest.mark.parametrize("is_rule_older", [True, False], ids=["log", "job"])
def test_replica_bucket_receives_all_settings_except_local_ones(
    regions, west, photos, finish, is_rule_older
):
    if is_rule_older:
        rule_writes.save_rule(name="out", bucket="photos", region=west)
    set_all()
    if not is_rule_older:
        ReplicationEventRecord.objects.all().delete()
        rule_writes.save_rule(name="out", bucket="photos", region=west)
        for job in CopyJob.objects.all():
            finish(job.name)
    deliver(WEST)
    expected = {name: text for name, text in stored().items() if not SETTINGS[name].is_local}
    with regions.at(WEST):
        assert stored() == expected


def test_preexisting_destination_bucket_gets_only_destination_scoped_settings(
    regions, west, photos
):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="archive")
    rule_writes.save_rule(name="out", bucket="photos", region=west, destination_bucket="archive")
    put(photos, "a")
    set_all()
    deliver(WEST)
    expected = {name for name in stored() if SETTINGS[name].scope is Scope.DESTINATIONS}
    with regions.at(WEST):
        # Locked versions need Object Lock, so it is turned on there, without a default retention.
        assert stored("archive").keys() == expected | {"object_lock"}


def test_region_ignores_local_settings_that_another_region_sends(regions, photos):
    set_all()
    events = [entry.event for entry in event_log.read_after(0, 0, 500) if entry.event.bucket]
    batch = Batch(
        sender_node="old",
        sender_region=EAST,
        cluster_id="c",
        events=tuple(events),
        bucket_records=bucket_records({str(photos.incarnation)}),
    )
    names = stored()
    with regions.at(WEST):
        apply_batch(batch, Sender(node_id="old", region=EAST))
        assert stored().keys() == {name for name in names if not SETTINGS[name].is_local}


def test_node_scoped_setting_is_not_replicated_or_compared(photos, monkeypatch):
    class Handler(JsonSettingHandler):
        defaults = {"count": 0}

    local = BucketSetting(name="new", scope=Scope.NODE, standby=Standby.OWN, why_local="per node")
    monkeypatch.setitem(SETTINGS, local.name, local)

    def shared_state():
        registers = copy_on_join.control_snapshot()["registers"]
        return ReplicationEventRecord.objects.count(), control_state_checksum(2**63 - 1), registers

    before = shared_state()
    for count in (5, 6):
        Handler(local).write(photos, json.dumps({"count": count}), author="")
        assert json.loads(stored()[local.name]) == {"count": count}
    assert shared_state() == before
