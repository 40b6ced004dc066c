"""Both regions of a mirror serve its websites."""

import json

import pytest
from django.db import connection

from rs3gw.s3.websites.core import public_statement
from rs3gw.s3.websites.core.website_xml import Website, website_xml
from tests.helpers.site_visits import visit
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    Region,
    mirror,
    repair,
    restore,
    work,
)

SITE, OWN = "docs.web.test", "www.example.org"


@pytest.fixture(autouse=True)
def website_domain(settings):
    settings.RS3GW_WEBSITE_DOMAIN = "web.test"


def publish(region, text):
    assert region.put("docs/index.html", text) == 200
    assert region.put("docs", website_xml(Website("index.html")).decode(), {"website": ""}) == 200
    assert region.put("docs", public_statement.added_to("", "docs"), {"policy": ""}) == 204


def give_domain(region):
    document = json.dumps({"domain": OWN})
    region.api("PUT", "buckets/docs/settings/website_domain/", {"document": document})


def pages(region, path="/"):
    with region.entered():
        visits = [visit(host, path) for host in (SITE, OWN)]
    return [one.text if one.status == 200 else one.status for one in visits]


def test_site_survives_fail_over_rebuild_and_restore(regions, network, tmp_path):
    us, eu = regions
    mirror(us, eu)
    assert us.put("docs") == 200
    publish(us, "home")
    give_domain(us)
    assert OWN in str(us.api("GET", "audit/"))
    work(us, eu)
    assert pages(us) == pages(eu) == ["home", "home"]

    del network.sites[US]
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    publish(eu, "new")
    empty = Region(US, tmp_path / "empty", connection.connection).set_up()
    us = network.sites[US] = empty.cloned(tmp_path / "rebuilt")
    us.api("POST", "mirrors/join", {"token": eu.api("POST", "mirrors/invite")["token"]})
    repair(us, eu, rounds=3)
    assert pages(us) == pages(restore(network, eu, eu.back_up())) == ["new", "new"]


def test_new_bucket_gets_neither_the_domain_nor_kept_objects(regions, settings):
    settings.RS3GW_DELETE_GUARD_COUNT, settings.RS3GW_DELETE_UNDO_PERIOD_SECONDS = 1, 0
    us, eu = regions
    paths = ["docs/a", "docs/b", "docs/c"]
    assert {us.put("docs"), *(us.put(path, "secret") for path in paths)} == {200}
    give_domain(us)
    mirror(us, eu)
    assert {us.delete(path) for path in [*paths, "docs"]} == {204}
    work(us, eu)
    assert us.put("docs") == 200
    publish(us, "home")
    work(us, eu)
    assert pages(us) == pages(eu) == ["home", 404]
    assert eu.get("docs/c") == "secret"
    assert pages(eu, "/c") == [404, 404]
