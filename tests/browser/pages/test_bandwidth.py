"""The Bandwidth page and a rule's progress, on a laptop and on a phone."""

import pytest
from playwright.sync_api import expect

from replication.log.status import recent_rates
from replication.log.writes import bandwidth_limits
from replication.models import BucketReplicationConfig
from replication.regions.rules import rule_writes
from tests.browser import axe
from tests.browser.page_checks import overflow, shoot

NIGHT = {"days": ["mon", "fri"], "from": "22:00", "to": "06:00", "bytes_per_second": 0}
RULE = "photos-to-dublin"


@pytest.mark.parametrize("width", [1280, 390])
def test_limit_for_each_node_is_converted_and_its_rule_shows_progress(busy_node, open_page, width):
    rule = BucketReplicationConfig.objects.get(name=RULE)
    options = {"bandwidth_bytes_per_second": 200 * 1024, "limit_per_node": True}
    rule_writes.save_rule(
        name=RULE, bucket=rule.bucket, region=rule.region, **rule.to_rule().options() | options
    )
    bandwidth_limits.save_limit(scope="node", bytes_per_second=2**23, schedule=[NIGHT])
    page = open_page()
    page.set_viewport_size({"width": width, "height": 800})
    admin = page.url.partition("/admin/")[0] + "/admin/replication"

    for name, path in (
        ("rule", f"bucketreplicationconfig/{RULE}/change/"),
        ("rules", "bucketreplicationconfig/"),
        ("bandwidth", "bandwidthlimit/"),
    ):
        recent_rates.count([f"rule/{RULE}", "node/"], 2**20)
        page.goto(f"{admin}/{path}")
        expect(page.locator("#content")).to_contain_text(
            "Peak rate" if name == "bandwidth" else "to send"
        )
        shoot(page, f"{name}-{width}")
        assert overflow(page) <= 0
    assert axe.violations_in_both_schemes(page) == []

    page.get_by_role("button", name="Convert to a shared limit").click()
    expect(page.get_by_text("The nodes now share the limit.").first).to_be_visible()
    assert not BucketReplicationConfig.objects.get(name=RULE).limit_per_node
