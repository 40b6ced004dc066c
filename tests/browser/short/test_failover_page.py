"""The fail-over page in a browser: who is main, and the age of what it shows."""

from dataclasses import asdict
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes
from replication.models import SiteReport
from replication.regions.agreed import mirror_terms
from replication.regions.connections import region_writes
from replication.regions.failover import report_exchange
from replication.regions.failover.core import BucketReport, RegionSummary
from rs3gw.common import clock
from tests.browser import axe
from tests.browser.page_checks import overflow, shoot
from tests.helpers.mirrors import activate_mirror

WEST = "eu-west-1"


@pytest.mark.parametrize("is_standby", [False, True])
def test_failover_page_shows_region_roles_and_report_age(node, open_page, monkeypatch, is_standby):
    monkeypatch.setattr(report_exchange, "partners", lambda: [WEST])
    region_writes.save_region(name=WEST, endpoints=["127.0.0.1:9"], pairing_key="k" * 32)
    for name in ("invoices", "tmp-scratch"):
        bucket_writes.create_bucket(name=name)
    origin = WEST if is_standby else "us-east-1"
    name = mirror_terms.decision_name(
        activate_mirror(WEST, origin=origin, exclude=("tmp-*",), since_ms=1)
    )
    report = BucketReport(bucket=name, other_bucket=name, waiting=3 * is_standby)
    summary = RegionSummary(admin_url="http://127.0.0.1:9/admin/", bucket_count=1)
    SiteReport.objects.create(
        region=WEST,
        buckets=[asdict(report)],
        summary=asdict(summary),
        heard_at=clock.utcnow() - timedelta(minutes=5 * is_standby),
    )
    page = open_page("/admin/failover/", is_judged=True)
    expect(page.locator(".roles .main")).to_contain_text(origin)
    expect(page.locator(".roles .silent").filter(has_text="5 min")).to_have_count(int(is_standby))
    shoot(page, f"failover-{origin}")
    page.set_viewport_size({"width": 390, "height": 800})
    page.emulate_media(color_scheme="dark")
    shoot(page, f"failover-{origin}-narrow")
    assert overflow(page) <= 0
    assert axe.violations_in_both_schemes(page) == []
