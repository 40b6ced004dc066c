"""Opened buckets and refused changes in the receiving region: services, admin, REST and file."""

from datetime import timedelta

import pytest
from django.contrib.auth import get_user_model
from django.test import Client
from django.urls import reverse

from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.models import ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.openings import selectors
from replication.regions.openings import services as openings
from replication.regions.refusals import services as refusals
from replication.regions.refusals.core import SLOTS
from rs3gw.audit.models import AuditEntry
from rs3gw.common import clock
from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.people import services as people
from rs3gw.s3.accounts import users

WEST = "eu-west-1"
OPENING = f"/api/openings/{WEST}/photos/bob/"
JSON = "application/json"


def refuse(**changes):
    usual = {"bucket": "photos", "account": "bob", "cause": "not_allowed", "key": "a", "count": 1}
    refusals.record(region=WEST, message="it is not opened to bob", **usual | changes)


def open_to_bob(bucket):
    openings.open_bucket(bucket=bucket, region=WEST, account="bob", author="olga")


def refusal_writes():
    return len(refusals.REFUSALS.history())


def later(monkeypatch, **time):
    moment = clock.utcnow() + timedelta(**time)
    monkeypatch.setattr(clock, "utcnow", lambda: moment)
    monkeypatch.setattr(clock, "now_ms", lambda: int(moment.timestamp() * 1000))


def apply(document, *, is_pruning=False):
    config.apply(config.plan(document, is_pruning=is_pruning), secret_of=str, author="olga")


def has_same_accounts():
    return ReplicationRegion.objects.get(name=WEST).has_same_accounts


def test_opening_applies_only_while_the_bucket_has_the_same_owner(bucket, region):
    open_to_bob(bucket)
    assert not openings.is_open(WEST, "carol", bucket)
    bucket_writes.delete_bucket(bucket=bucket)
    assert "deleted" in selectors.openings()[0].why_not
    again = bucket_writes.create_bucket(name="photos", owner="root")
    assert openings.is_open(WEST, "bob", again)

    file = {"openings": config.export()["openings"]}
    bucket_writes.delete_bucket(bucket=again)
    other = bucket_writes.create_bucket(name="photos", owner="alice")
    apply(file)

    assert "has no effect" in config.plan(file).warnings[0]
    assert not config.export().get("openings")
    assert not openings.is_open(WEST, "bob", other)
    assert "now belongs to alice" in selectors.openings()[0].why_not


def test_bucket_opening_does_not_pass_to_recreated_owner_account(bucket, region):
    account = users.create_user(user_id="alice")
    first = bucket_writes.create_bucket(name="files", owner="alice")
    open_to_bob(first)
    bucket_writes.delete_bucket(bucket=first)
    users.delete_user(account)
    users.create_user(user_id="alice")
    second = bucket_writes.create_bucket(name="files", owner="alice")
    assert not openings.is_open(WEST, "bob", second)
    assert selectors.openings()[0].why_not
    open_to_bob(second)
    assert openings.is_open(WEST, "bob", second)


def test_removing_region_deletes_its_openings_and_refusals(bucket, region):
    open_to_bob(bucket)
    refuse(account="carol")

    region_writes.delete_region(region=region)
    region_writes.save_region(name=WEST, endpoints=["127.0.0.5:9"], pairing_key="q" * 40)

    assert not openings.is_open(WEST, "bob", bucket)
    assert selectors.refused_changes() == []


@pytest.mark.parametrize("account", ["", "*", "a/b", "a b", "a\x00", "\ud800", "a" * 65])
def test_bucket_is_not_opened_to_an_invalid_account(bucket, region, account):
    with pytest.raises(ControlError, match="name of one team"):
        openings.open_bucket(bucket=bucket, region=WEST, account=account, author="")


def test_repeated_refusals_are_counted_with_few_register_writes(region, monkeypatch):
    for _ in range(120):
        refuse()
    assert refusal_writes() == 3

    later(monkeypatch, minutes=16)
    refuse()

    assert [one.count for one in selectors.refused_changes()] == [121]


def test_flapping_refusal_stays_listed_with_few_register_writes(region):
    for _ in range(20):
        refuse(count=0)
        refusals.clear(region=WEST, bucket="photos", account="bob")

    assert refusal_writes() < 10
    assert len(selectors.refused_changes()) == 1


def test_refusals_are_capped_and_expire_after_a_week(region, monkeypatch):
    for number in range(SLOTS + 2):
        refuse(bucket=f"bucket-{number}\x00", key="\ud800" * 5000)
    assert len(selectors.refused_changes()) == SLOTS

    later(monkeypatch, days=8)
    refuse()

    assert [one.bucket for one in selectors.refused_changes()] == ["photos"]
    assert len(refusals.REFUSALS.current()) == SLOTS


def test_accepted_batch_clears_permission_refusal_but_not_lock_refusal(
    region, django_assert_num_queries, monkeypatch
):
    monkeypatch.setattr(clock, "monotonic", lambda: 1.0)
    refuse()
    refuse(cause="locked")

    for _ in range(2):
        refusals.clear(region=WEST, bucket="photos", account="bob")

    assert [one.cause for one in selectors.refused_changes()] == ["locked"]
    with django_assert_num_queries(0):
        refusals.clear(region=WEST, bucket="photos", account="bob")


def test_admin_opens_bucket_to_refused_region_and_closes_it_again(console, bucket, region):
    refuse()
    refuse(bucket="other", cause="settings_stay")
    region_page = reverse("admin:replication_replicationregion_change", args=[region.pk])
    bucket_page = reverse("admin:bucket-settings") + "?bucket=photos"
    for url in (reverse("admin:index"), region_page, bucket_page):
        text = console.get(url).content.decode()
        assert "Open this bucket to bob" in text
        assert ("were not applied to other" in text) == (url == region_page)
    named = {"region": WEST, "bucket": "photos", "account": "bob"}

    console.post(reverse("admin:open-bucket"), named)

    assert openings.is_open(WEST, "bob", bucket)
    assert "are refused" not in console.get(bucket_page).content.decode()
    console.post(reverse("admin:close-bucket"), named)
    assert not openings.is_open(WEST, "bob", bucket)
    assert AuditEntry.objects.count() >= 2


def test_rest_opens_lists_and_closes_a_bucket(api, bucket, region):
    refuse()
    refuse(cause="locked")
    listed = api.get("/api/refusals/?bucket=photos").json()["refusals"]
    assert {one["cause"]: one["can_be_opened"] for one in listed} == {
        "not_allowed": True,
        "locked": False,
    }

    assert api.put(OPENING).json()["is_in_effect"]

    assert [one["opened_by"] for one in api.get("/api/openings/").json()["openings"]] == ["olga"]
    assert api.post("/api/refusals/dismiss/", {"region": WEST}).json() == {"count": 1}
    assert [api.delete(OPENING).status_code for _ in range(2)] == [204, 404]
    assert api.put(f"/api/openings/{WEST}/missing/bob/").status_code == 404
    assert api.put("/api/openings/nowhere/photos/bob/").status_code == 400
    assert api.delete("/api/openings/%00/%00/bob/").status_code in (400, 404)


def test_operator_can_dismiss_refusals_but_cannot_open_buckets(client, bucket, region):
    person = get_user_model().objects.create_user("otto", is_staff=True)
    people.set_role(person, "operator")
    api = Client(headers={"Authorization": f"Token {people.make_token(person)[1]}"})
    client.force_login(person)
    named = {"region": WEST, "bucket": "photos", "account": "bob"}
    refuse()

    assert "Open this bucket" not in client.get(reverse("admin:index")).content.decode()
    assert api.put(OPENING).status_code == 403
    assert client.post(reverse("admin:open-bucket"), named).status_code == 403
    assert client.post(reverse("admin:close-bucket"), named).status_code == 403
    document = {"configuration": {"openings": {f"{WEST}/photos": {"accounts": ["bob"]}}}}
    assert api.post("/api/config/apply/", document, content_type=JSON).status_code == 403
    client.post(reverse("admin:dismiss-refusal"), {**named, "cause": "not_allowed"})
    assert selectors.refused_changes() == []
    assert api.post("/api/refusals/dismiss/", named).status_code == 200


@pytest.mark.parametrize("is_same", [True, False])
def test_region_update_that_omits_has_same_accounts_keeps_its_value(api, console, region, is_same):
    url, fields = f"/api/regions/{WEST}/", {"name": WEST, "endpoints": ["127.0.0.6:9"]}
    form = reverse("admin:replication_replicationregion_change", args=[region.pk])
    typed = {"endpoints": "127.0.0.7:9", "priority": 1, "is_enabled": "on"}
    assert console.post(form, {**typed, "has_same_accounts": is_same}).status_code == 302

    assert api.put(url, fields, content_type=JSON).status_code == 200
    body = f"name={WEST}&endpoints=127.0.0.6:9"
    assert api.put(url, body, content_type="application/x-www-form-urlencoded").status_code == 200
    assert console.post(form, typed).status_code == 302
    apply({"regions": {WEST: {"endpoints": ["127.0.0.8:9"]}}})
    region_writes.save_region(name=WEST, endpoints=["127.0.0.9:9"], pairing_key="q" * 40)

    assert has_same_accounts() == is_same


def test_config_file_sets_bucket_openings_and_missing_section_removes_none(bucket, region):
    regions = {WEST: {"endpoints": ["127.0.0.5:9"], "has_same_accounts": False}}
    apply({"regions": regions, "openings": {f"{WEST}/photos": {"accounts": ["bob", "carol"]}}})
    apply({"regions": {WEST: {"endpoints": ["127.0.0.5:9"]}}}, is_pruning=True)
    assert ([one.account for one in selectors.openings()], has_same_accounts()) == (
        ["bob", "carol"],
        False,
    )
    assert config.plan(config.export()).changes == ()

    apply({"openings": {f"{WEST}/photos": {"accounts": ["carol"]}}})
    assert [one.account for one in selectors.openings()] == ["carol"]
    apply({"openings": {}}, is_pruning=True)
    assert selectors.openings() == []
    with pytest.raises(BadConfiguration, match="REGION/BUCKET"):
        config.plan({"openings": {"photos": {"accounts": ["bob"]}}})


def test_refusal_that_807d75d1_recorded_gets_its_detail_from_its_message(region):
    refuse(cause="locked")
    [(name, value)] = refusals.REFUSALS.read_all().items()
    value["message"] = "the bucket's history protects it"
    write_register(refusals.REFUSALS, name, value)
    assert [one.is_problem for one in selectors.refused_changes()] == [True]
    del value["detail"]
    write_register(refusals.REFUSALS, name, value)
    assert [one.is_problem for one in selectors.refused_changes()] == [False]
