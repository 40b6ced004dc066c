"""The admin, REST, the commands and the configuration file offer the choices about copies."""

import re

import pytest
from django.contrib.auth import get_user_model

from replication.log.writes import object_writes
from replication.models import BucketReplicationConfig, CopyJob
from replication.regions.rules import rule_writes
from replication.regions.rules.core.transform_inputs import INPUT_NAMES
from rs3gw.config import services as config
from rs3gw.s3.objects.admin_actions import get_version
from rs3gw.storage.models import Bucket
from tests.helpers.command_lines import call_rs3gw
from tests.integration.replication.regions.region_pair import WEST, deliver, texts

RULES = "/admin/replication/bucketreplicationconfig/"
JSON = {"content_type": "application/json"}
PLACE = {"name": "out", "bucket": "photos", "region": WEST}
TAGGED = [{"kind": "tags", "set": {"copy": "yes"}}]


@pytest.fixture
def console(client, regions):
    client.force_login(get_user_model().objects.create_superuser("olga", password="open sesame"))
    return client


@pytest.fixture
def rule(west, old, finish):
    """A rule that has copied five objects."""
    saved = rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    return saved


@pytest.fixture
def _skipped(rule, old):
    """Two objects were deleted while the rule was off."""
    rule_writes.save_rule(name="out", bucket="photos", region=rule.region, is_enabled=False)
    for key in ("k0", "k1"):
        object_writes.delete_object(bucket=old, key=key)


@pytest.fixture
def copies(regions, finish):
    """Return the tags of each copy, once everything has been sent."""

    def read():
        for job in CopyJob.objects.filter(state="running"):
            finish(job.name)
        deliver(WEST)
        with regions.at(WEST):
            bucket = Bucket.objects.get(name="photos")
            return [dict(get_version(bucket, key, None).headers.tags) for key in texts("photos")]

    return read


def form(rule, **fields):
    ticked = ("is_enabled", "delete_markers", "version_deletes", "replica_changes", "compression")
    return {
        **dict.fromkeys((*ticked, "copies_existing"), "on"),
        **{f"transforms-{name}": "" for name in INPUT_NAMES},
        "bucket": "photos",
        "region": rule.region_id,
        **{name.replace("__", "-"): value for name, value in fields.items()},
    }


def preview(console, rule, fields):
    url = f"{RULES}preview/?rule={rule.pk}"
    return console.post(url, fields, headers={"HX-Request": "true"}).text


def inputs(page):
    """Return what a browser sends for the choices on a page, if nobody touches them."""
    part = page.partition('id="copy-choices"')[2].partition("</section>")[0]
    found = re.findall(r'<input type="(\w+)"[^>]* name="(\w+)" value="(\w+)"([^>]*)>', part)
    return {
        name: value for kind, name, value, more in found if kind == "hidden" or "checked" in more
    }


@pytest.mark.usefixtures("_skipped")
@pytest.mark.parametrize(("chosen", "left"), [({}, 5), ({"earlier_deletes": "2"}, 3)])
def test_form_copies_earlier_deletes_only_if_they_are_ticked(console, rule, copies, chosen, left):
    shown = preview(console, rule, form(rule))
    assert "Copy the 2 earlier deletes too" in shown
    saved = console.post(f"{RULES}{rule.pk}/change/", form(rule, **inputs(shown) | chosen))
    assert (saved.status_code, len(copies())) == (302, left)


@pytest.mark.usefixtures("_skipped")
def test_tick_holds_only_for_the_number_that_was_shown(console, rule, old, copies):
    ticked = form(rule, **inputs(preview(console, rule, form(rule))), earlier_deletes="2")
    assert 'id="copy-choices"' not in preview(console, rule, ticked)
    object_writes.delete_object(bucket=old, key="k2")

    refused = console.post(f"{RULES}{rule.pk}/change/", ticked)

    assert "would copy 3 earlier deletes" in refused.text
    assert inputs(preview(console, rule, ticked)) == {"shown_deletes": "3", "shown_copies": "0"}
    assert len(copies()) == 5


def test_form_offers_no_choice_for_an_edit_that_concerns_no_copy(console, rule):
    assert 'id="copy-choices"' not in preview(console, rule, form(rule, rpo_seconds="1h"))


def by_form(console, rule, chosen):
    fields = form(rule, transforms__tags__set="copy = yes")
    shown = preview(console, rule, fields)
    assert "5 objects" in shown.partition('id="copy-choices"')[2]
    console.post(f"{RULES}{rule.pk}/change/", fields | inputs(shown) | chosen)


def by_rest(console, _rule, chosen):
    found = console.post("/api/rules/preview/", PLACE | {"transforms": TAGGED}, **JSON).json()
    assert found["outdated_copies"] == 5
    console.patch("/api/rules/out/", {"transforms": TAGGED, **chosen}, **JSON)


def by_file(_console, _rule, chosen):
    document = {"rules": {"out": {"transforms": TAGGED, **chosen}}}
    plan = config.plan(document)
    assert ("sent again" in str(plan.warnings)) == (not chosen)
    config.apply(plan, secret_of=lambda _: None, author="olga")
    assert config.plan(document).changes == ()


@pytest.mark.parametrize("edit", [by_form, by_rest, by_file])
@pytest.mark.parametrize(
    ("chosen", "tags"), [({}, {"copy": "yes"}), ({"existing_copies": "keep"}, {})]
)
def test_new_transform_reaches_the_copies_unless_they_are_kept(
    console, rule, copies, edit, chosen, tags
):
    edit(console, rule, chosen)
    assert BucketReplicationConfig.objects.get().transforms == TAGGED
    assert copies() == [tags] * 5


@pytest.mark.usefixtures("_skipped")
def test_rest_copies_earlier_deletes_up_to_the_confirmed_number(console, copies):
    on = {"is_enabled": True}
    assert console.post("/api/rules/preview/", PLACE | on, **JSON).json()["earlier_deletes"] == 2
    assert console.patch("/api/rules/out/", on | {"earlier_deletes": 1}, **JSON).status_code == 400
    assert console.patch("/api/rules/out/", on | {"earlier_deletes": 2}, **JSON).status_code == 200
    assert len(copies()) == 3


@pytest.mark.usefixtures("_skipped")
def test_commands_show_and_copy_the_deletes_that_a_deleted_rule_has_skipped(copies, capsys):
    call_rs3gw("rules", "delete", "out")
    call_rs3gw("rules", "preview", "photos", WEST)
    assert "--earlier-deletes 2" in capsys.readouterr().out
    call_rs3gw("rules", "create", "again", "photos", WEST, "--earlier-deletes", "2", "--expiries")
    assert (len(copies()), BucketReplicationConfig.objects.get().expiries) == (3, True)


def test_editor_is_told_whether_expiries_are_copied(console, rule):
    assert "expire here are deleted there" in preview(console, rule, form(rule, expiries="on"))
    idle = form(rule, expiries="on", delete_markers="", version_deletes="")
    assert "No expiry is copied" in preview(console, rule, idle)
    console.patch("/api/rules/out/", {"expiries": True}, **JSON)
    assert "Copies expiries too" in console.get(RULES).text
