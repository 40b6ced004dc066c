"""A rule on a mirrored bucket says that it has no effect, and works once the bucket is out."""

import io

import pytest
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Permission
from django.test import Client

from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.copying import small_buckets
from replication.regions.mirrors import mirror_rules, mirror_steps
from replication.regions.sync_status import remote_copies
from rs3gw.people import services as people
from tests.helpers import command_lines
from tests.helpers.team_members import make_member
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    exchange_reports,
    fail_over,
    mirror,
    pair,
    repair,
    work,
)
from tests.simulation.regions.sites import key_of

FIELDS = {"bucket": "app", "region": EU, "filter": {"prefix": "logs/"}}
RULE = {"name": "logs", **FIELDS}
LEAVING = {**RULE, "leave_mirror": True}
RULES = "replication/bucketreplicationconfig/"
TAB = "buckets/settings/?bucket=app"
WHY = f"The mirror copies all of app to {EU}"
LOCKING = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    "<Rule><DefaultRetention>"
    "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


@pytest.fixture
def mirrored(regions):
    us, eu = regions
    us.put("app")
    us.put("app", VERSIONING, {"versioning": ""})
    us.put("app/private/old", "old")
    mirror(us, eu)
    return us, eu


def page(region, path, form=None, login=""):
    with region.entered():
        client, url = Client(), f"/admin/{path}"
        client.force_login(get_user_model().objects.get(username=login or f"admin-{region.region}"))
        response = client.post(url, form, follow=True) if form else client.get(url)
    assert response.status_code == 200
    return response.text


def add_in_admin(region, login="", **more):
    with region.entered():
        form = {**RULE, "region": ReplicationRegion.objects.get().pk, "is_enabled": "on"}
    form |= {"filter": '{"prefix": "logs/"}', "copies_existing": "on", **more}
    return page(region, f"{RULES}add/", form, login)


def run(region, line, **how):
    with region.entered():
        status, text = command_lines.run(line, **how)
    assert status == 0, text
    return " ".join(text.split())


def arriving(us, eu):
    """Write inside and outside the filter; return the keys that the other region gets."""
    keys = ("logs/new", "private/new")
    for key in keys:
        us.put(f"app/{key}", "new")
    work(us, eu)
    return [key for key in keys if eu.get(f"app/{key}") == "new"]


def left_out(region, other=EU):
    return region.api("GET", f"mirrors/{other}")["exclude"]


def test_rule_on_a_mirrored_bucket_is_accepted_and_says_why_it_does_nothing(mirrored):
    us, eu = mirrored
    assert "Take app out of the mirror" in page(us, f"{RULES}add/?bucket=app")
    assert us.api("POST", "rules/preview/", RULE)["effect"] == "none"

    # A tick for another bucket is no consent.
    saved = add_in_admin(us, leave_mirror=f"other@{EU}")

    assert "but it has no effect" in saved and "Take app out of the mirror" in saved
    assert arriving(us, eu) == ["logs/new", "private/new"]
    assert {n: r["effect"] for n, r in us.rules().items()} == {"logs": "none", f"app@{EU}": "full"}
    for text in (page(us, RULES), page(us, TAB), run(us, "rules"), run(us, "rules show logs")):
        assert "no effect" in text.lower() and WHY in text
    errors = io.StringIO()
    assert WHY not in run(us, "rules", screen=command_lines.Pipe, errors=errors)
    assert WHY in errors.getvalue()


def test_mirror_that_comes_after_a_rule_names_it(regions):
    us, eu = regions
    us.put("app")
    assert us.api("POST", "rules/", RULE)["effect"] == "full"
    assert WHY in str(us.api("POST", "config/plan", {"configuration": {"mirrors": {EU: {}}}}))
    us.api("POST", "mirrors/", {"region": EU})
    assert "Overrides rules" in page(us, "mirrors/")

    mirror(us, eu)

    assert WHY in us.rules()["logs"]["warnings"][0]
    assert us.api("PATCH", "rules/logs/", {"leave_mirror": True})["effect"] == "full"
    assert arriving(us, eu) == ["logs/new"]
    assert "Overrides rules" not in page(us, "mirrors/")


def test_plan_warns_unless_the_file_leaves_the_bucket_out(mirrored):
    us, _ = mirrored
    file = {"buckets": {"new": {}}, "rules": {"logs": FIELDS, "next": {**FIELDS, "bucket": "new"}}}
    warnings = us.api("POST", "config/plan", {"configuration": file})["warnings"]
    assert ["The mirror copies all" in one for one in warnings] == [True, True]
    file["mirrors"] = {EU: {"exclude": ["app", "new"]}}
    assert "warnings" not in us.api("POST", "config/plan", {"configuration": file})


def test_one_step_makes_the_rule_work_and_the_fail_over_says_what_it_costs(mirrored):
    us, eu = mirrored
    told = add_in_admin(us, leave_mirror=f"app@{EU}", bandwidth_bytes_per_second="200 KB/s")

    assert "app is no longer part of the mirror" in told and "At most 200 KiB/s" in told
    assert arriving(us, eu) == ["logs/new"]
    assert list(us.rules()) == ["logs"]
    assert left_out(us) == left_out(eu, US) == us.buckets_of(EU)["left_out"] == ["app"]
    repair(us, eu)
    assert "Up to date" in page(us, RULES)
    exchange_reports((us, EU), (eu, US))
    for region in (us, eu):
        assert f"app is copied in part: {EU} lacks" in page(region, "failover/")
    assert f"Make {US} main for all buckets" in page(us, "failover/")
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    keys = ("logs/new", "private/old", "private/new")
    assert [eu.get(f"app/{key}") for key in keys] == ["new", "old", 404]


def test_planned_fail_over_and_back_loses_nothing_of_a_bucket_outside_the_mirror(mirrored):
    us, eu = mirrored
    assert us.put("whole") == us.put("whole/a", "a") == 200
    us.api("POST", "rules/", LEAVING)
    assert arriving(us, eu) == ["logs/new"]
    repair(us, eu)

    assert fail_over(us, eu)["decision"]["phase"] == "done"
    work(us, eu)
    exchange_reports((us, EU), (eu, US))
    for region in (us, eu):
        assert "What rules leave out" in page(region, "failover/")
    with us.entered():
        assert remote_copies.summary(received=["app"]).partial == ["app"]
    assert eu.put("app/logs/there", "there") == eu.put("app/private/there", "there") == 200
    repair(us, eu)
    assert fail_over(eu, us)["decision"]["phase"] == "done"
    repair(us, eu)

    keys = ("logs/new", "private/new", "logs/there", "private/there")
    assert [us.get(f"app/{key}") for key in keys] == ["new", "new", "there", "there"]
    assert us.put("app/logs/later", "later") == 200
    work(us, eu)
    assert (eu.get("app/logs/later"), eu.get("app/private/new")) == ("later", 404)


def test_copies_keep_their_locks_outside_the_mirror(mirrored):
    us, eu = mirrored
    assert us.put("app", LOCKING, {"object-lock": ""}) == us.put("app/locked", "kept") == 200
    work(us, eu)

    us.api("POST", "rules/", {**LEAVING, "left": "remove"})
    us.delete("app/locked")
    work(us, eu)

    assert eu.get("app/locked") == "kept"
    assert b"COMPLIANCE" in eu.s3(key_of("alice"), "GET", "/app/locked", {"retention": ""}).body


def test_command_takes_out_a_bucket_that_the_mirror_has_not_seen_yet(regions):
    us, eu = regions
    mirror(us, eu)
    us.put("app")
    options = f"app {EU} --prefix logs/ --limit 200KB/s"
    assert WHY in run(us, f"rules preview {options}")
    assert "After a fail-over" in run(us, f"rules preview {options} --leave-mirror")
    assert left_out(us) == []

    told = run(us, f"rules create logs {options} --leave-mirror")

    assert told == (
        f"The rule logs copies the objects of app under logs/ to {EU}, at up to 200 KiB/s. "
        f"Warning: app has left the mirror. After a fail-over, {EU} lacks what the rules leave "
        "out. Next: follow it with `rs3gw rules show logs`."
    )
    assert arriving(us, eu) == ["logs/new"]


def test_mirror_adds_no_rule_for_a_bucket_that_leaves_during_its_first_copy(regions, monkeypatch):
    us, eu = regions
    mirror(us, eu)
    us.put("app")
    copy = small_buckets.copy_before_rules

    def copy_and_leave(region, pairs):
        digests = copy(region, pairs)
        assert "app" in digests
        mirror_steps.release_bucket(EU, "app", "admin")
        return digests

    monkeypatch.setattr(small_buckets, "copy_before_rules", copy_and_leave)
    with us.entered():
        mirror_rules.run_batch()

    assert us.rules() == {}


def test_rule_has_its_effect_beside_a_mirrors_rule_that_is_not_released_yet(mirrored, monkeypatch):
    us, eu = mirrored
    # As if another node's worker had saved the mirror's rule a moment later.
    with monkeypatch.context() as patch:
        patch.setattr(mirror_rules, "release_rules", lambda *_: None)
        patch.setattr(mirror_rules, "run_batch", lambda *_: False)
        saved = us.api("POST", "rules/", LEAVING)

    assert f"app@{EU}" in us.rules()
    assert saved["effect"] == "full"
    work(us, eu)
    assert arriving(us, eu) == ["logs/new"]


def test_only_a_valid_rule_changes_the_mirror(mirrored):
    us, eu = mirrored
    rename = {"kind": "prefix", "from": "logs/", "to": "old/"}
    invalid = {**LEAVING, "transforms": [{**rename, "from": "other/"}]}
    assert us.rest("POST", "rules/", invalid).status_code == 400
    assert us.rest("PATCH", f"rules/app@{EU}/", {"leave_mirror": True}).status_code == 400
    assert left_out(us) == []

    us.api("POST", "rules/", {**LEAVING, "transforms": [rename]})

    assert (arriving(us, eu), eu.get("app/old/new")) == ([], "new")


def test_only_an_admin_of_the_main_region_takes_a_bucket_out(mirrored):
    us, eu = mirrored
    us.api("PUT", f"grants/{EU}/alice/")
    with us.entered():
        operator = get_user_model().objects.create_user("otto", is_staff=True)
        of_rules = Permission.objects.filter(codename__endswith="bucketreplicationconfig")
        operator.user_permissions.set(of_rules)
        tokens = [
            people.make_token(one)[1] for one in (operator, make_member("ada", alice="owner"))
        ]

    assert [us.rest("POST", "rules/", LEAVING, one).status_code for one in tokens] == [403, 403]
    refused = add_in_admin(us, "otto", leave_mirror=f"app@{EU}")
    assert "Only an admin" in refused and "Take app out" not in refused
    assert "is the standby" in eu.rest("POST", "rules/", {**LEAVING, "region": US}).text
    assert (left_out(us), left_out(eu, US), list(us.rules())) == ([], [], [f"app@{EU}"])

    # A member's form sends PutBucketReplication.
    path = "buckets/rule/?bucket=app"
    assert "has no effect" in page(us, path, login="ada")
    told = page(us, path, {"name": "l", "region": EU, "start": "logs/", "is_enabled": "on"}, "ada")
    assert "but it has no effect" in told and WHY in told


def test_rule_that_the_mirror_took_over_is_named_as_long_as_it_copies_everything(regions):
    us, eu = regions
    us.put("app")
    us.api("POST", "rules/", {"name": "all", "bucket": "app", "region": EU})
    mirror(us, eu)
    assert "The rule all, which the mirror took over" in page(us, f"{RULES}add/?bucket=app")

    assert "The rule all takes precedence" in us.api("POST", "rules/", LEAVING)["warnings"][0]

    us.api("DELETE", "rules/all/")
    assert (us.rules()["logs"]["effect"], arriving(us, eu)) == ("full", ["logs/new"])


def test_rule_is_not_up_to_date_before_its_first_copy_is_confirmed(regions):
    us, eu = regions
    us.put("app")
    us.put("app/logs/old")
    us.api("POST", "rules/", RULE)
    with us.entered():
        assert remote_copies.summary().under_way == ["app"]
    assert "Up to date" not in page(us, RULES)
    work(us, eu)
    with us.entered():
        assert remote_copies.summary().partial == ["app"]
    assert "Up to date" in page(us, RULES)


def test_pause_of_a_rule_says_that_the_mirror_goes_on(mirrored):
    us, eu = mirrored
    us.api("POST", "rules/", RULE)
    with us.entered():
        pk = BucketReplicationConfig.objects.get(name="logs").pk
    told = page(us, f"{RULES}{pk}/pause-now/", {"press": "1"})
    assert arriving(us, eu) == ["logs/new", "private/new"]
    assert "The mirror still copies app" in told


@pytest.mark.parametrize("writes", ["main", "both"])
def test_rule_to_a_third_region_says_that_it_lacks_the_other_sites_writes(
    regions, new_region, writes
):
    us, eu = regions
    third = new_region("ap-south-1")
    pair(us, third)
    us.put("app")
    mirror(us, eu, writes=writes)
    rule = us.api("POST", "rules/", {"name": "out", "bucket": "app", "region": third.region})
    if writes == "main":
        assert rule["effect"] == "full"
        return
    assert eu.put("app/there", "there") == 200
    work(us, eu, third)
    assert (us.get("app/there"), third.get("app/there")) == ("there", 404)
    assert f"written in {EU}" in str(rule["warnings"])
    assert us.api("PATCH", "rules/out/", {"forwards": True})["effect"] == "full"
    work(us, eu, third)
    assert third.get("app/there") == "there"


def test_mistyped_name_in_the_terms_gets_a_warning(mirrored):
    us, _ = mirrored
    path = f"mirrors/{EU}/change/"
    assert "No bucket here matches ap." in page(us, path, {"writes": "main", "exclude": "ap"})
    assert "No bucket here" not in page(us, path, {"writes": "main", "exclude": "ap, ap*"})
