"""The menu and the search lead to every page."""

import re

import pytest
from django.contrib.auth.models import User

from replication.log.writes import bucket_writes
from rs3gw.common.web.search import search
from rs3gw.console import page_catalog
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from tests.integration.console import admin_urls

EVERYTHING = [*page_catalog.all_pages(), *page_catalog.ACTIONS]


def hits_outside_the_manual(text, has_perm):
    groups = search(text, has_perm)
    return [hit for finder, hits in groups if finder.title != "Manual" for hit in hits]


def found(text, has_perm=lambda _: True):
    return {hit.title: hit.url for hit in hits_outside_the_manual(text, has_perm)}


def urls_found_by_labels(has_perm=lambda _: True):
    hits = (hit for each in EVERYTHING for hit in hits_outside_the_manual(each.label, has_perm))
    return {hit.url for hit in hits if "/choose/" not in hit.url}


def test_search_finds_every_page_by_its_label(console, region):
    findable = urls_found_by_labels()
    others = set(admin_urls.without_arguments()) - findable - {"/admin/search/"}

    assert [url for url in others if console.get(url).status_code == 200] == []


def test_every_page_is_two_clicks_from_the_overview(console):
    frame = console.get("/admin/").text.partition('<nav class="sections"')[2]
    first = re.findall(r'href="(/[^"#]*)"', frame)
    second = console.get(page_catalog.ALL_PAGES.url).text

    assert first[:2] == ["/admin/", "/admin/buckets/"]
    assert page_catalog.ALL_PAGES.url in first
    assert [p for p in page_catalog.all_pages() if p.url and f'"{p.url}"' not in second] == []


def test_search_finds_pages_by_common_terms(node):
    expected = {
        "failover": "Fail-over",
        "fail over": "Fail-over",
        "drill": "Run a fail-over drill",
        "quota": "Quota",
        "quotas": "Quota",
        "life cycle": "Lifecycle rules",
        "ILM": "Lifecycle rules",
        "webhook": "New webhook for bucket events",
        "history": "History",
        "backup": "Replace a disk, back up, upgrade",
        "add a node": "Add a node",
        "create bucket": "New bucket",
        "service account": "Access keys",
        "tier": "Storage classes",
        "WORM": "Object Lock",
        "bucket policy": "Policy",
        "decommission": "Nodes",
    }

    assert {text: title for text, title in expected.items() if title not in found(text)} == {}


def test_search_ranks_bucket_name_above_page_keyword(node):
    bucket_writes.create_bucket(name="archive")

    assert list(found("archive")) == ["archive", "Storage classes"]


@pytest.mark.parametrize("role", [Role.VIEWER, Role.OPERATOR])
def test_search_offers_only_pages_that_the_person_may_open(client, operator, region, role):
    people.make_person(username="vera", role=role)
    person = User.objects.get(username="vera")
    client.force_login(person)
    offered = urls_found_by_labels(person.has_perm)

    assert [url for url in offered if client.get(url).status_code != 200] == []
    assert ("New bucket" in found("new bucket", person.has_perm)) == (role is Role.OPERATOR)


def test_search_result_for_bucket_setting_prompts_for_bucket_if_several_exist(console, bucket):
    url, photos = found("quota")["Quota"], "/admin/buckets/settings/?bucket=photos#tab-settings"
    assert console.get(url)["Location"] == photos

    bucket_writes.create_bucket(name="logs")

    assert photos in console.get(url).text
    assert console.get(f"{url}&find=pho")["Location"] == photos
