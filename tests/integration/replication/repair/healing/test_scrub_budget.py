"""The regular scrub reads only its budget in a day, and goes on from there."""

from datetime import timedelta
from io import StringIO

import pytest
from django.db.models import F
from django.urls import reverse

from replication import tasks
from replication.jobs.turns import run_jobs
from replication.models import AppliedActor, HealingJob, JobKind
from replication.repair import orphaned_attributes
from replication.repair.healing import file_scrub, scrub, scrub_jobs
from replication.repair.healing.scrub_budget import REGULAR_SCRUB
from replication.repair.log_and_tombstone_cleanup import purge_obsolete_rows
from rs3gw.common import process_state
from rs3gw.storage.models import InlineBody, ObjectVersion, VersionAttribute
from tests.helpers.command_lines import call_rs3gw

scrubs = HealingJob.objects.filter(kind=JobKind.SCRUB)


@pytest.fixture(autouse=True)
def _two_bodies_a_day(region, put, settings, monkeypatch):
    settings.RS3GW_SCRUB_TRANQUILITY = 0
    settings.RS3GW_SCRUB_BYTES_PER_DAY, settings.RS3GW_SCRUB_ROWS_PER_DAY = 2 * 2**20, 2
    monkeypatch.setattr(scrub, "BODIES_PER_BATCH", 1)
    for number in range(5):
        put(f"large-{number}")
        put(f"small-{number}", 100)


def work(*, days_later=0):
    scrubs.update(started_at=F("started_at") - timedelta(days=days_later))
    for _ in range(2):
        process_state.reset()
        file_scrub.read_disk(scrubs.get().pk, "data")
        run_jobs(scrubs.all())
    return scrubs.get()


def test_each_day_goes_on_until_all_is_checked():
    InlineBody.objects.filter(pk=InlineBody.objects.latest("pk").pk).update(data=b"damaged")
    scrub_jobs.start_scrub(REGULAR_SCRUB)

    days = [work(days_later=1) for _ in range(12)]

    assert [job.done_bodies for job in days[:5]] == [2, 4, 7, 9, 10]
    assert (days[-1].state, days[-1].damaged_bodies) == ("done", 1)


@pytest.mark.parametrize("days", [100, -100])
def test_long_pause_or_wrong_clock_gives_one_budget(days):
    scrub_jobs.start_scrub(REGULAR_SCRUB)
    work()
    assert work(days_later=days).done_bodies == 4


@pytest.mark.parametrize(("days", "budget"), [(1, "2.0 MiB for each disk"), (3, "2 rows")])
def test_scrub_rests_until_tomorrow_and_says_why(admin_client, days, budget):
    scrub_jobs.start_scrub(REGULAR_SCRUB)
    *_, job = (work(days_later=1) for _ in range(days))

    assert 80_000 < tasks.scrub().idle_seconds <= 86_400
    assert scrubs.get().worked_at == job.worked_at
    call_rs3gw("scrub", stdout=(out := StringIO()))
    pages = reverse("admin:work"), reverse("admin:replication_healingjob_change", args=[job.pk])
    for text in (out.getvalue(), *(admin_client.get(page).text for page in pages)):
        assert f"100 % of its daily budget of {budget}" in text


def test_scrub_that_a_person_starts_has_no_budget():
    scrub_jobs.start_scrub("asked for")
    assert work().state == "done"


def test_scrub_now_finishes_one_that_rests():
    scrub_jobs.start_scrub(REGULAR_SCRUB)
    work()
    call_rs3gw("scrub", "--now", stdout=StringIO())
    assert (scrubs.get().state, scrubs.get().done_bodies) == ("done", 10)


def test_zero_lifts_the_budget(settings):
    scrub_jobs.start_scrub(REGULAR_SCRUB)
    work()
    settings.RS3GW_SCRUB_BYTES_PER_DAY = settings.RS3GW_SCRUB_ROWS_PER_DAY = 0
    assert work().state == "done"


def test_scrub_deletes_orphaned_attributes_that_the_cleanup_does_not_reach(monkeypatch):
    monkeypatch.setattr(orphaned_attributes, "PAGE_ROWS", 2)
    AppliedActor.objects.create(actor=7, frontier=4)
    live, awaited = ObjectVersion.objects.values_list("actor", "seq").first(), (7, 5)
    for actor, seq in (live, awaited, (7, 1), (7, 2), (7, 3), (7, 4)):
        VersionAttribute.objects.create(
            actor=actor, seq=seq, name="tagging", value={}, set_actor=8, set_seq=seq, set_hlc=1
        )
    dots = VersionAttribute.objects.values_list("actor", "seq")

    purge_obsolete_rows()
    assert set(dots.all()) == {live, awaited, (7, 1), (7, 2)}
    scrub_jobs.start_scrub("asked for")
    work()
    assert set(dots.all()) == {live, awaited}
