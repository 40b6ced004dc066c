"""The Python API, REST and the configuration file change only what they name."""

from urllib.parse import urlencode

import pytest

from replication import services
from replication.core.bucket_config import BucketReplicationConfig as Config
from replication.core.filters import ReplicationFilter
from replication.core.region import ReplicationRegion
from replication.core.rule_options import OnExit
from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.manager import AdvancedReplicationManager
from replication.models import BandwidthLimit, BucketReplicationConfig
from replication.regions.agreed import definitions
from replication.regions.conflicts import resolving
from replication.regions.rules import rule_revisions, rule_writes
from rs3gw.config import services as config
from rs3gw.storage.selectors import get_bucket

JSON = "application/json"
FORM = "application/x-www-form-urlencoded"
DAY = {"days": ["mon"], "from": "06:00", "to": "18:00", "bytes_per_second": 200_000}
# None of these is the default.
CHOSEN = {
    "destination_bucket": "archive",
    "priority": 7,
    "filter": ReplicationFilter.prefix("cam/"),
    "delete_markers": False,
    "version_deletes": False,
    "expiries": True,
    "replica_changes": False,
    "forwards": True,
    "on_exit": OnExit.REMOVE,
    "storage_class": "STANDARD_IA",
    "transforms": ({"kind": "metadata", "remove": ["author"]},),
    "encryption": True,
    "bandwidth_bytes_per_second": 1_000_000,
    "schedule": (DAY,),
    "limit_per_node": True,
    "rpo_seconds": 3600,
}
PLACE = {"name": "keep-all", "bucket": "photos", "region": "eu-west-1"}


def stored_rule():
    rule = BucketReplicationConfig.objects.get().to_rule()
    return {**rule.options(), "name": rule.name, "since_hlc": rule.since_hlc}


def stored_limit():
    limit = BandwidthLimit.objects.get(scope="node")
    return limit.bytes_per_second, limit.schedule, limit.per_node


def set_config(bucket="photos", to=("eu-west-1",), **named):
    here, *there = (
        ReplicationRegion(id=name, endpoint="127.0.0.1:9") for name in ("us-east-1", *to)
    )
    wanted = Config(source_region=here, destination_regions=tuple(there), **named)
    return AdvancedReplicationManager().set_bucket_config(bucket, wanted)


def apply(document, **how):
    config.apply(config.plan(document, **how), secret_of=lambda _: None, author="olga")
    assert config.plan(document, **how).changes == ()


def send(method, path, body, kind):
    response = method(path, urlencode(body) if kind == FORM else body, content_type=kind)
    assert response.status_code == 200, response.content


NO_COMPRESSION = {"compression": False}
RULE_EDITS = {
    "python": lambda _: set_config(**NO_COMPRESSION),
    "put": lambda web: send(web.put, "/api/rules/keep-all/", PLACE | NO_COMPRESSION, JSON),
    "put form": lambda web: send(web.put, "/api/rules/keep-all/", PLACE | NO_COMPRESSION, FORM),
    "patch": lambda web: send(web.patch, "/api/rules/keep-all/", NO_COMPRESSION, JSON),
    "patch form": lambda web: send(web.patch, "/api/rules/keep-all/", NO_COMPRESSION, FORM),
    "file": lambda _: apply({"rules": {"keep-all": NO_COMPRESSION}}),
    "file, pruning": lambda _: apply({"rules": {"keep-all": NO_COMPRESSION}}, is_pruning=True),
}


@pytest.mark.parametrize("state", [{"is_paused": True}, {"is_enabled": False}], ids=str)
@pytest.mark.parametrize("way", RULE_EDITS)
def test_edit_of_a_rule_changes_only_the_named_option(console, bucket, region, way, state):
    place = {**PLACE, "region": region}
    rule_writes.save_rule(**place, **CHOSEN, **state, copies_existing=False)
    resolving.save_strategy(bucket=bucket, kind="custom", resolver="largest; newest")
    before = stored_rule()

    RULE_EDITS[way](console)

    assert stored_rule() == before | NO_COMPRESSION
    assert resolving.get_strategy(get_bucket("photos")).resolver == "largest; newest"


RATE = {"bytes_per_second": 2_000_000}
LIMIT_EDITS = {
    "manager": lambda _: AdvancedReplicationManager().set_bandwidth_limit(2_000_000),
    "service": lambda _: services.save_limit(scope="node", **RATE),
    "put": lambda web: send(web.put, "/api/bandwidth", RATE, JSON),
    "put form": lambda web: send(web.put, "/api/bandwidth", RATE, FORM),
    "file": lambda _: apply({"bandwidth": {"node": RATE}}),
    "file, pruning": lambda _: apply({"bandwidth": {"node": RATE}}, is_pruning=True),
}


@pytest.mark.parametrize("way", LIMIT_EDITS)
def test_new_rate_keeps_the_schedule_of_a_limit(console, way):
    services.save_limit(scope="node", bytes_per_second=1_000_000, schedule=[DAY], per_node=True)
    LIMIT_EDITS[way](console)
    assert stored_limit() == (2_000_000, [DAY], True)


def test_new_schedule_keeps_the_rate_and_an_empty_one_removes_the_hours(console):
    services.save_limit(scope="node", **RATE)
    send(console.put, "/api/bandwidth", {"schedule": [DAY]}, JSON)
    assert stored_limit() == (2_000_000, [DAY], False)
    apply({"bandwidth": {"node": {"schedule": []}}})
    assert stored_limit() == (2_000_000, [], False)
    assert console.put("/api/bandwidth", {}, content_type=JSON).status_code == 400


@pytest.mark.parametrize(
    "reset",
    [lambda: set_config(filter=None), lambda: apply({"rules": {"keep-all": {"filter": None}}})],
)
def test_filter_that_is_named_as_none_selects_all_objects(bucket, region, reset):
    rule_writes.save_rule(**{**PLACE, "region": region}, **CHOSEN)
    before = stored_rule()
    reset()
    assert stored_rule() == before | {"filter": ReplicationFilter()}


def test_revision_from_before_an_option_leaves_that_option_alone(bucket, region):
    rule_writes.save_rule(**{**PLACE, "region": region}, priority=7)
    released = {k: v for k, v in definitions.RULES.read("keep-all").items() if k != "expiries"}
    write_register(definitions.RULES, "keep-all", released)
    rule = rule_writes.save_rule(**{**PLACE, "region": region}, priority=8, expiries=False)

    before = rule_revisions.rule_revisions(rule)[1]
    restored = rule_revisions.restore_rule(rule, before.name, author="olga")

    assert (restored.priority, restored.expiries) == (7, False)


def test_file_is_checked_together_with_the_options_that_stay(bucket, region):
    steps = ({"kind": "recompress", "encoding": "zstd"},)
    rule_writes.save_rule(**{**PLACE, "region": region}, is_enabled=False, transforms=steps)
    with pytest.raises(config.BadConfiguration, match="read-through cannot be combined"):
        config.plan({"rules": {"keep-all": {"read_through": True}}})


def test_export_undoes_later_edits_of_rules_and_limits(bucket, region):
    rule_writes.save_rule(**{**PLACE, "region": region})
    services.save_limit(scope="node", **RATE)
    exported, before = config.export(), (stored_rule(), stored_limit())
    rule_writes.save_rule(**{**PLACE, "region": region}, forwards=True, rpo_seconds=60)
    services.save_limit(scope="node", schedule=[DAY])
    apply(exported)
    assert (stored_rule(), stored_limit()) == before


def test_file_resets_the_settings_of_a_bucket_only_when_it_prunes(bucket):
    resolving.save_strategy(bucket=bucket, kind="custom", resolver="largest")
    document = {"buckets": {"photos": {"quota_objects": 5}}}
    apply(document)
    assert resolving.get_strategy(get_bucket("photos")).resolver == "largest"
    assert config.plan(document).unnamed == ("conflict_resolution of bucket photos",)
    apply(document, is_pruning=True)
    assert get_bucket("photos").resolution == ""


def test_program_that_names_only_the_strategy_or_the_resolver_keeps_the_other(bucket, region):
    resolving.save_strategy(bucket=bucket, kind="custom", resolver="largest")
    set_config(conflict_resolution="custom")
    assert resolving.get_strategy(get_bucket("photos")).resolver == "largest"
    set_config(conflict_resolver="newest")
    assert resolving.get_strategy(get_bucket("photos")).resolver == "newest"


def test_program_is_refused_if_several_rules_may_be_meant(bucket, region):
    for name in ("a", "b"):
        rule_writes.save_rule(name=name, bucket="photos", region=region)
    with pytest.raises(ControlError, match="several rules to eu-west-1: a, b"):
        set_config(conflict_resolution="custom", conflict_resolver="largest")
    assert get_bucket("photos").resolution == ""


def test_program_never_takes_over_a_rule_that_only_has_the_usual_name(bucket, region):
    bucket_writes.create_bucket(name="logs", owner="root")
    rule_writes.save_rule(name="photos-to-eu-west-1", bucket="logs", region=region)
    long_name = bucket_writes.create_bucket(name="x" * 60, owner="root").name
    for _ in range(2):
        set_config()
        set_config(long_name, to=("eu-west-1", "eu-west-2"))
    assert sorted(BucketReplicationConfig.objects.values_list("bucket", "region__name")) == [
        ("logs", "eu-west-1"),
        ("photos", "eu-west-1"),
        (long_name, "eu-west-1"),
        (long_name, "eu-west-2"),
    ]
