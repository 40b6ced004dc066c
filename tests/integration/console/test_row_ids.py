"""The admin names shared rows by ids that mean the same row at every node of the region."""

import re
from contextlib import nullcontext

import pytest
from django.contrib import admin
from django.contrib.auth.models import User

from cluster.relay.region_lists import NodeOwnedAdmin
from replication.models import BucketReplicationConfig, RegionTest, ReplicationRegion
from replication.models.register import Register
from replication.regions.connections import last_checks
from replication.regions.rules import rule_writes
from rs3gw.common.web import row_ids
from rs3gw.people import services as people
from tests.integration.console import page_tour

RULES = "/admin/replication/bucketreplicationconfig/"
# Their primary key, or an id of their own, is the same on all nodes.
WITH_OWN_IDS = {"replication.storageclass"}


@pytest.fixture
def in_region(console, node, region, put_object, settings, monkeypatch):
    page_tour.refuse_connections(monkeypatch)
    page_tour.set_up(console, region, put_object)
    page_tour.add_members(settings, node)


def test_every_list_of_the_admin_is_of_shared_rows_or_of_a_node():
    labels = {
        model._meta.label_lower
        for model, pages in admin.site._registry.items()
        if not isinstance(pages, NodeOwnedAdmin)
    }
    assert labels - WITH_OWN_IDS == set(row_ids.ID_FIELDS)


@pytest.mark.parametrize(
    "name", ["ada", "1", "007", "a_2Fb", "a,b", "a~41", "a+b@c", "..", "ä", "²", "a/b c", "add"]
)
def test_any_name_has_a_page_and_a_checkbox_of_its_own(console, name):
    User.objects.create(username=name, email="own@example.com")
    listed = console.get("/admin/auth/user/?q=own@example.com").text
    (row_id,) = re.findall(r'name="_selected_action" value="([^"]+)"', listed)

    assert not row_id.isdigit()
    assert f"/admin/auth/user/{row_id}/change/" in listed
    for page in ("change", "delete", "history", "password"):
        context = console.get(f"/admin/auth/user/{row_id}/{page}/").context
        assert (context.get("original") or context["object"]).username == name


@pytest.mark.parametrize(
    "row_id", ["nobody", "a,b,c", "x,y", "~00", "~FF", "9" * 30, "1," + "9" * 30]
)
def test_id_of_no_row_finds_none(console, row_id):
    for model in filter(row_ids.is_shared, admin.site._registry):
        assert row_ids.find(model._base_manager.all(), row_id, is_change=False) is None


def test_no_page_names_a_shared_row_by_its_primary_key(console, region, in_region, monkeypatch):
    people.make_token(User.objects.get())
    folders = "|".join(label.replace(".", "/") for label in row_ids.ID_FIELDS)
    numbered = re.compile(
        rf'(?:href|action|hx-\w+)="/admin/(?:{folders})/\d+/[^"]*|__id__exact=\d+["&]|\?rule=\d+"'
        r'|name="_selected_action" value="\d+"|value="copy-\d+"'
        r'|<select name="region"[^>]*>(?:\s*<option value="">[^<]*</option>)?\s*<option value="\d'
    )
    found, send = {}, page_tour.Visit.send

    def send_and_search(visit, client):
        # A list repeats the filter of its own address.
        if not visit.url.startswith("/admin/") or re.search(r"__exact=\d+(&|$)", visit.url):
            return 302, ""
        status, text = send(visit, client)
        found[visit.url] = numbered.findall(text)
        return status, text

    monkeypatch.setattr(page_tour.Visit, "send", send_and_search)
    page_tour.tour(console, region, nullcontext)
    assert len(found) > 100
    assert {url: links for url, links in found.items() if links} == {}


def test_primary_key_opens_a_page_but_changes_nothing_beside_other_nodes(console, in_region):
    rule = BucketReplicationConfig.objects.get()
    assert f'action="{RULES}copy/change/"' in console.get(f"{RULES}{rule.pk}/change/").text

    def is_paused_by(row_id):
        console.post(RULES, {"action": "pause", "_selected_action": row_id})
        return BucketReplicationConfig.objects.get().is_paused

    console.post(f"{RULES}{rule.pk}/delete/", {"post": "yes"})
    assert [is_paused_by(rule.pk), is_paused_by("copy")] == [False, True]


def test_person_of_one_node_is_changed_only_by_a_form_that_names_this_node(console, in_region):
    ada = User.objects.create_user("ada", is_staff=True)
    assert row_ids.id_of(ada) == "ada,node-1"

    for row_id, is_kept in (("ada", True), ("ada,node-2", True), ("ada,node-1", False)):
        console.post(f"/admin/auth/user/{row_id}/delete/", {"post": "yes"})
        assert User.objects.filter(username="ada").exists() == is_kept


def test_filter_takes_the_name_of_a_region(console, region, in_region):
    rule_writes.save_rule(name="more", bucket="logs", region=region)
    lists = [console.get(f"{RULES}?region__id__exact={name}") for name in (region.name, "other")]
    assert [one.context["cl"].result_count for one in lists] == [2, 0]


def test_result_of_a_connection_test_reaches_the_other_nodes(console, region, in_region):
    checks = [{"title": "Reachable", "verdict": "ok"}]
    last_checks.save(ReplicationRegion.objects.get(), checks, author="olga")
    RegionTest.objects.all().delete()

    last_checks.LAST_CHECKS.apply(region.name, Register.objects.get(scope="region-test").value)
    assert RegionTest.objects.get().checks == checks
