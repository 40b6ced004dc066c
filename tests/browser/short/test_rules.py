"""Writing a rule with its preview beside it, and two people who do it at once."""

import pytest
from playwright.sync_api import expect

from replication.core.filters import ReplicationFilter
from replication.core.rules import OnDeselect
from replication.log.writes import object_writes
from replication.models import BucketReplicationConfig
from replication.regions.agreed import mirror_terms
from replication.regions.mirrors import mirror_rules
from replication.regions.region_endpoints import SPACE
from replication.regions.rules import rule_writes
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ClockShard
from rs3gw.storage.selectors import get_bucket
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot
from tests.helpers.answers import peers_answer
from tests.helpers.mirrors import activate_mirror

pytestmark = pytest.mark.timeout(1200)

EVIL = "important/<img src=x onerror=alert(1)>\u202egpj.exe"


@pytest.fixture
def rule(busy_node, monkeypatch):
    """A rule for a bucket that holds objects of all sorts."""
    peers_answer(monkeypatch, SPACE.path, lambda _: 5 * 2**40)
    # The log of this node was written by hand; what comes now stands behind it.
    ClockShard.objects.update(seq=1000, position=1000)
    bucket = get_bucket("photos")
    for number in range(30):
        tier = "premium" if number % 3 else "bulk"
        name = f"important/2026/report-{number:02}.pdf" if number % 2 else f"tmp/part-{number}"
        body = blobs.stage([b"x" * (number * 997)])
        headers = ObjectHeaders(tags={"tier": tier})
        object_writes.put_object(bucket=bucket, key=name, body=body, headers=headers)
    object_writes.put_object(
        bucket=bucket, key=EVIL, body=blobs.stage([b"!"]), headers=ObjectHeaders()
    )
    stored = BucketReplicationConfig.objects.select_related("region").get()
    return rule_writes.save_rule(
        name=stored.name,
        bucket=stored.bucket,
        region=stored.region,
        filter=ReplicationFilter(key_prefix="important/", required_tags=(("tier", "premium"),)),
        bandwidth_bytes_per_second=10 * 2**20,
        left=OnDeselect.KEEP,
        author="olga",
    )


def form_of(rule):
    return f"/admin/replication/bucketreplicationconfig/{rule.pk}/change/"


def test_rule_is_edited_with_live_preview(rule, open_page):
    page = open_page(form_of(rule))
    said = page.locator("#rule-preview .said")
    said.filter(has_text="the tag tier is “premium”").wait_for()
    page.fill("#try-key", "important/new.pdf")
    page.fill("#try-tags", "tier=bulk")
    page.locator(".tried", has_text="the tag tier is not").wait_for()
    shoot(page, "rule-form")

    page.locator("[data-drop-line]").nth(1).click()
    page.locator(".tried.is-sent", has_text="Copied").wait_for()
    page.click("[data-add-line]")
    # A new preview leaves the line alone while it is still empty.
    page.fill("#try-key", "other/new.pdf")
    page.locator(".tried.is-sent", has_text="Copied").wait_for(state="detached")
    expect(page.locator(".lines .line")).to_have_count(2)
    last = page.locator(".lines .line").last
    last.locator("select").first.select_option("size_min")
    last.locator("select").nth(1).select_option("not")
    last.locator("input").fill("5 KiB")
    said.filter(has_text="the size is less than 5 KiB").wait_for()
    page.locator(".filter-form > .switch label", has_text="JSON").click()
    assert '"size_min": 5120' in page.locator("#id_filter").input_value()
    page.fill("#id_filter", '{"prefix": "tmp/"}')
    said.filter(has_text="starts with “tmp/”").wait_for()
    page.locator(".filter-form > .switch label", has_text="Conditions").click()
    assert page.locator(".lines input").first.input_value() == "tmp/"
    page.locator("#rule-preview .notice", has_text="10 objects that the rule copies now").wait_for()
    page.select_option("#id_left", "keep")
    page.click("input[name=_save]")
    page.wait_for_url("**/bucketreplicationconfig/")
    shoot(page, "rules")
    assert BucketReplicationConfig.objects.get().filter == {"prefix": "tmp/"}


@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (390, "dark")])
def test_choices_about_existing_copies_follow_the_form(rule, open_page, width, scheme):
    place = {"name": rule.name, "bucket": rule.bucket, "region": rule.region}
    rule_writes.save_rule(**place, is_enabled=False)
    object_writes.delete_object(bucket=get_bucket("photos"), key="important/2026/report-01.pdf")
    page = open_page(form_of(rule), width=width, scheme=scheme, is_judged=True)
    page.locator("#rule-preview .said").wait_for()
    expect(page.locator(".copy-choices")).to_have_count(0)

    page.get_by_label("The rule is on").check()
    deletes = page.get_by_label("Copy the 1 earlier delete too")
    expect(deletes).not_to_be_checked()
    deletes.check()
    page.locator("#rule-preview .notice", has_text="would be copied, which deletes").wait_for()
    expect(deletes).to_be_focused()
    page.locator(".folded summary", has_text="Transforms").click()
    page.get_by_label("Set tags").fill("copy=yes")
    page.get_by_label("Leave them").check()
    page.locator("#rule-preview .notice", has_text="keep their earlier form").wait_for()
    # The page's header would cover a field.
    page.evaluate("scrollTo(0, 0)")
    shoot(page, f"rule-choices-{scheme}")
    assert overflow(page) <= 0
    assert violations_in_both_schemes(page) == []

    page.get_by_label("RPO target").fill("soon")
    page.click("input[name=_save]")
    page.locator("#rule-preview .missing").wait_for()
    expect(deletes).to_be_checked()
    expect(page.get_by_label("Leave them")).to_be_checked()
    shoot(page, f"rule-choices-error-{scheme}")


def test_new_rule_needs_only_a_bucket_and_a_destination(busy_node, open_page, monkeypatch):
    peers_answer(monkeypatch, SPACE.path, lambda _: 5 * 2**40)
    ClockShard.objects.update(seq=1000, position=1000)
    page = open_page("/admin/replication/bucketreplicationconfig/add/", is_judged=True)
    page.locator("#rule-preview", has_text="Choose a bucket and a destination").wait_for()
    shoot(page, "rule-new")
    fields = page.locator("#bucketreplicationconfig_form .field :is(input, select, textarea)")
    assert fields.locator("visible=true").count() == 2

    page.select_option("#id_bucket", "backups")
    expect(page.locator("#id_name")).to_have_attribute("placeholder", "backups-to-eu-west-1")
    for summary in page.locator(".folded summary").all():
        summary.click()
    expect(page.locator(".lines select").nth(1)).to_contain_text("starts with")
    page.get_by_label("Set tags").fill("copy=yes")
    shoot(page, "rule-unfolded")
    assert violations_in_both_schemes(page) == []
    page.click("input[name=_save]")
    page.locator(".messagelist .success").wait_for()

    stored = BucketReplicationConfig.objects.get(name="backups-to-eu-west-1")
    assert stored.encryption
    assert stored.transforms == [{"kind": "tags", "set": {"copy": "yes"}}]


def test_rule_for_a_mirrored_bucket_takes_it_out_in_one_step(busy_node, open_page, monkeypatch):
    peers_answer(monkeypatch, SPACE.path, lambda _: 5 * 2**40)
    ClockShard.objects.update(seq=1000, position=1000)
    activate_mirror("eu-west-1", origin="us-east-1")
    mirror_rules.run_batch()
    page = open_page("/admin/replication/bucketreplicationconfig/add/", is_judged=True)
    page.select_option("#id_bucket", "backups")
    for group in ("Which objects", "How fast"):
        page.locator("summary", has_text=group).click()
    page.locator(".lines input").first.fill("logs/")
    page.get_by_label("Bandwidth limit").fill("200 KB/s")
    expect(page.locator("#rule-preview")).to_contain_text("This rule would have no effect")
    expect(page.locator("#mirror-offer")).to_contain_text("After a fail-over, eu-west-1 lacks")
    assert violations_in_both_schemes(page) == []

    page.get_by_label("Take backups out of the mirror").check()
    expect(page.locator("#rule-preview")).not_to_contain_text("no effect")
    page.click("input[name=_save]")

    row = page.locator("#result_list tr", has_text="backups")
    expect(row).to_contain_text("At most 200 KiB/s")
    expect(row).not_to_contain_text("No effect")
    expect(page.locator(".filter summary").first).to_have_text("Enabled: All")
    assert mirror_terms.active_mirror_with("eu-west-1").exclude == ("backups",)


def test_save_button_never_covers_the_focused_field(rule, open_page):
    page = open_page(form_of(rule), height=600)
    covered = page.evaluate("""() => [...document.querySelectorAll(".field :is(input, select)")]
        .filter((field) => {
            field.focus();
            const buttons = document.querySelector(".submit-row").getBoundingClientRect();
            return field.matches(":focus") && field.getBoundingClientRect().bottom > buttons.top;
        }).map((field) => field.name)""")
    assert covered == []


def test_concurrent_rule_edit_shows_both_versions(rule, open_page):
    page = open_page(form_of(rule))
    rule_writes.pause_rule(rule, author="vera")
    page.fill("#id_rpo_seconds", "15 min")
    page.click("input[name=_save]")
    both = page.locator(".both-sides")
    assert "vera changed this rule" in both.inner_text()
    shoot(page, "rule-both-sides")
    assert BucketReplicationConfig.objects.get().is_paused
    page.locator("summary", has_text="State").click()
    page.check("#id_is_paused")
    page.click("input[name=_save]")
    page.locator(".messagelist", has_text="Saved the rule").wait_for()
    stored = BucketReplicationConfig.objects.get()
    assert (stored.is_paused, stored.rpo_seconds) == (True, 900)

    page.goto(form_of(rule))
    page.click(".historylink")
    page.locator(".revisions li", has_text="vera").get_by_role("button").click()
    page.locator(".messagelist", has_text="Restored an earlier revision").wait_for()
    shoot(page, "rule-history")
    assert BucketReplicationConfig.objects.get().rpo_seconds == 0


def test_rule_form_fits_phone_width(rule, open_page):
    page = open_page(form_of(rule), width=390, height=844)
    page.locator("#rule-samples li").first.wait_for()
    shoot(page, "rule-narrow")
    assert overflow(page) <= 0


def test_rule_schedule_is_set_by_dragging_over_week_grid(busy_node, open_page):
    page = open_page("/admin/replication/bucketreplicationconfig/add/", width=1440)
    page.locator("summary", has_text="How fast").click()
    page.get_by_label("Thu 12:00").drag_to(page.get_by_label("Tue 09:00"))
    page.get_by_role("button", name="Wed 10:00 10 MiB/s", pressed=True).wait_for()
    assert page.input_value("#id_schedule") == "Tue-Thu 09:00-13:00, 10 MiB/s"
    shoot(page, "rule-week")


def test_list_with_long_names_fits_a_laptop_screen(busy_node, open_page):
    BucketReplicationConfig.objects.update(
        name="photos-of-the-marketing-department-to-dublin",
        destination_bucket="copies-of-the-photos-of-the-marketing-department",
        filter={"prefix": "2026/campaigns/", "tags": {"tier": "premium"}},
    )
    page = open_page("/admin/replication/bucketreplicationconfig/", width=1360)
    assert (
        page.locator("#changelist-form .scroll").evaluate("e => e.scrollWidth - e.clientWidth") <= 0
    )
