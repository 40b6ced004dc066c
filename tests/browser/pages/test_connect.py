"""Connecting a region by hand."""

import pytest

from replication.models import ReplicationRegion
from replication.regions.core.region_checks import Check, Verdict
from replication.regions.s3_endpoints import connection_test
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)

FOUND = [
    Check(name="endpoint", title="Endpoint", verdict=Verdict.OK, found="answers in 41 ms"),
    Check(name="write", title="Write an object", verdict=Verdict.OK, found="21.4 MiB/s"),
    Check(
        name="versioning",
        title="Object versions",
        verdict=Verdict.WARNING,
        found="off in canary",
        meaning="The newest state of each object is there, and none before it.",
        advice="Turn on versioning there if older versions must survive an overwrite.",
    ),
]


@pytest.mark.parametrize(("scheme", "width"), [("light", 1280), ("dark", 390)])
def test_region_form_tests_connection_before_saving(
    busy_node, open_page, monkeypatch, scheme, width
):
    monkeypatch.setattr(connection_test, "check_region", lambda *_, **__: FOUND)
    page = open_page("/admin/replication/replicationregion/connect/", scheme=scheme, width=width)
    shoot(page, f"connect-{scheme}")
    page.locator(".kinds label", has_text="S3 endpoint").click()
    page.fill("#id_name", "archive")
    page.fill("#id_endpoints", "https://127.0.0.7:9")
    page.fill("#id_access_key", "AKIAEXAMPLE")
    page.fill("#id_secret_key", "secret")
    page.click("button[name=test]")
    page.locator(".verdict", has_text="It works, with limits").wait_for()
    shoot(page, f"connect-tested-{scheme}")
    assert overflow(page) <= 0
    page.click("button[name=save]")
    page.locator(".messagelist", has_text="Connected archive").wait_for()
    shoot(page, f"region-{scheme}")
    assert ReplicationRegion.objects.filter(name="archive", kind="s3").exists()
    page.get_by_role("link", name="Add a rule").click()
    assert page.locator("#id_region option:checked").inner_text() == "archive"

    page.goto("/admin/replication/replicationregion/")
    page.locator("#result_list a", has_text="eu-west-1").click()
    page.click(".deletelink")
    page.locator("h1").wait_for()
    shoot(page, f"region-removal-{scheme}")
    assert overflow(page) <= 0
