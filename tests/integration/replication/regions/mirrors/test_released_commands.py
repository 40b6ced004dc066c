"""Commands keep the piped output and the exit status of 807d75d1, on a node and with `--url`."""

import io
import re
from dataclasses import replace
from urllib.error import HTTPError

import pytest
from django.test import Client as Browser

from cluster import selectors as cluster
from cluster.services import joining, leaving
from replication.models import Comparison, HealingJob
from replication.regions.failover import drills, supervision
from replication.repair.anti_entropy import comparison_jobs
from rs3gw.audit.models import AuditEntry
from rs3gw.command_line.client import Client
from rs3gw.common import clock, node_confirmation
from rs3gw.s3.accounts import users
from rs3gw.storage.disks import disk_list, disk_probes
from rs3gw.storage.models import ConflictRecord
from tests.helpers.released_output import WAYS, Story
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    exchange_reports,
    mirror,
    work,
)
from tests.integration.storage.disks.disk_helpers import unmount


def answer_in_this_process(_, request):
    headers = dict(request.header_items())
    kind = headers.pop("Content-type", "")
    response = Browser().generic(
        request.get_method(), request.selector, request.data or b"", kind, headers=headers
    )
    if response.status_code >= 300:
        raise HTTPError(
            request.full_url, response.status_code, "", {}, io.BytesIO(response.content)
        )
    return response.content, "json" in response.get("Content-Type", "")


@pytest.fixture(params=WAYS)
def story(request, monkeypatch, tmp_path):
    monkeypatch.setattr(Client, "_read", answer_in_this_process)
    made = Story(request.node.originalname, request.param)
    made.names[str(tmp_path)] = "TMP"
    yield made
    made.end()


@pytest.fixture
def new_region(new_region):
    """Regions that begin the same, whatever tests have used the database before."""

    def make(name):
        region = new_region(name)
        for model in (HealingJob, Comparison, AuditEntry):
            table = model._meta.db_table
            region.database.execute("DELETE FROM sqlite_sequence WHERE name = ?", [table])
        with region.entered():
            users.ensure_account("root")
        return region

    return make


@pytest.fixture
def worker(monkeypatch):
    """Takes what the worker does whenever a command waits."""

    def set_work(step):
        turns = iter(range(20))
        monkeypatch.setattr(clock, "sleep", lambda seconds: seconds < 0.5 or (next(turns), step()))

    set_work(lambda: None)
    return set_work


def test_alerts_audit_and_config(story, new_region, tmp_path):
    us, file = new_region(US), tmp_path / "region.yaml"
    story.run(us, "audit list")
    us.api("POST", "buckets/", {"name": "logs"})
    story.run(us, "audit list --limit 1")
    story.run(us, "audit export")
    with us.entered():
        AuditEntry.objects.update(who="somebody else")
    story.run(us, "audit check")
    story.run(us, "audit")
    us.api("DELETE", "buckets/logs/")

    for line in (
        *("", "mute Rs3gwDiskFull 8h", "--for 3h --mute Rs3gwDiskFull", "unmute Rs3gwDiskFull"),
        *("mute Nothing", "mute Rs3gwDiskFull soon", "test nobody"),
    ):
        story.run(us, f"alerts {line}".strip(), only="^RULE|^NAME|^muted|Rs3gwDiskFull")

    file.write_text("buckets: {photos: {owner: alice, quota_objects: 3}}\nusers: {}")
    for line in (f"plan {file}", f"apply {file}", f"apply {file} --yes", f"plan {file}", "plan"):
        story.run(us, f"config {line}")
    file.write_text("buckets: {photos: {quota_objects: 5}}")
    story.run(us, f"config plan {file}")
    story.run(us, f"config apply {tmp_path}/missing")
    if not story.is_json:
        story.run(us, "config export", only="^buckets|photos")
        story.run(us, f"config export -o {file}")
        assert "photos" in file.read_text()


def test_disks_and_healing(story, new_region, tmp_path):
    us, first, second = new_region(US), tmp_path / "a", tmp_path / "b"
    first.mkdir()
    second.mkdir()
    for line in (
        "",
        "lost",
        f"add {first} --limit fast",
        f"add {first} --limit 50MiB/s",
        "drain data",
    ):
        story.run(us, f"disks {line}".strip())
    us.put("photos")
    us.put("photos/cat", "x" * 20_000)
    for line in (
        *("scrub", "scrub", "jobs pause scrub:3" * story.is_on_node, "jobs", "scrub --now"),
        *("scrub --give-up-entries" * story.is_on_node, "rebalance --dry-run", "rebalance"),
        *("rebalance --leaving node-1", "rebalance --dry-run --leaving a --weight a=1"),
        *("rebalance --dry-run --weight node-1=x", "outage", "outage --node node-1"),
        *("outage --node nobody", "outage --minutes soon"),
    ):
        if line:
            story.run(us, line)
    unmount(first)
    with us.entered():
        disk_probes.check_all()
        story.names |= {disk.id: "DISK" for disk in disk_list.all_disks() if disk.id != "data"}
    for line in ("", "lost", f"replace {first} --path {second}", "remove nothing", "drain /none"):
        story.run(us, f"disks {line}".strip())
    unmount(second)
    with us.entered():
        disk_probes.check_all()
    story.run(us, f"disks remove {second}")


def test_confirm_compare_and_leave(story, new_region, worker, monkeypatch, settings):
    us = new_region(US)
    story.run(us, "confirm")
    with us.entered():
        node_confirmation.mark_unconfirmed()
    for line in ("confirm --dry-run", "confirm", "confirm --yes --force", "compare"):
        story.run(us, line)

    def find_a_difference(_, job: Comparison, repairs_max, __):
        job.note_difference("missing_here", "photos", "cat")
        job.total = job.done = job.keys_differing = 1
        job.keys_repaired = min(1, repairs_max)

    with us.entered():
        peer = replace(cluster.self_info(), node_id="node-2", is_self=False)
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "peers", lambda: [peer])
        patch.setattr(cluster, "member", lambda _: peer)
        patch.setattr(comparison_jobs, "compare_with", find_a_difference)
        worker(comparison_jobs.run_open_jobs)
        for words in ("", "--all --repair", "--repair --dry-run", "--peer nobody"):
            story.run(us, f"compare {words}".strip())

    settings.RS3GW_CLUSTER_ENABLED = True
    with us.entered():
        joining.start()
    worker(leaving.leave)
    for words in ("--cancel", "--cancel --no-wait", "--no-wait", "--cancel", "", ""):
        story.run(us, f"leave {words}".strip())


def test_mirror_jobs_and_conflicts(story, regions, worker):
    us, eu = regions
    us.put("photos")
    us.put("photos/cat", "meow")
    for line in ("", "invite --exclude tmp-*", f"offer {EU} --writes some", f"offer {EU}"):
        story.run(us, f"mirror {line}".strip())
    story.run(eu, f"mirror decline {US}")
    story.run(us, f"mirror offer {EU} --writes both --exclude a,b")
    story.run(eu, f"mirror accept {US}")
    work(us, eu)
    for line in (f"leave-out {EU} logs", f"send-again {EU}", "show nowhere", "join nonsense"):
        story.run(us, f"mirror {line}")

    verify = f"verify:{EU}:photos"
    for line in (
        *(f"start verify {EU} --bucket photos", f"pause {verify}", f"--resume {verify}"),
        *(f"cancel {verify}", f"cancel {verify}", "show nothing", f"start nothing {EU}"),
    ):
        story.run(us, f"jobs {line}")
    worker(us.work)
    story.run(us, f"compare --region {EU} --bucket photos")
    story.run(us, "trace photos cat")
    story.run(us, "trace nothing cat")

    eu.put("photos/cat", "earlier")
    us.put("photos/cat", "later")
    work(us, eu)
    with us.entered():
        name = ConflictRecord.objects.get().identity
    for line in (
        *("", "list --bucket photos --limit 1", "list --bucket nothing", "list --state odd"),
        *(f"show {name[:8]}", "show ffffffff", "resolve", "resolve --bucket photos"),
        f"resolve {name} --keep largest",
    ):
        story.run(us, f"conflicts {line}".strip())
    with us.entered():
        ConflictRecord.objects.update(state="open", is_standing=False, reason="conditions")
    story.run(us, f"conflicts show {name}")
    story.run(us, f"conflicts dismiss {name}")
    story.run(us, f"mirror end {EU}")


def test_failover_and_drill(story, regions, worker):
    us, eu = regions
    story.run(us, "failover")
    us.put("photos")
    mirror(us, eu)
    exchange_reports((us, EU), (eu, US))
    cancel = "cancel --yes" if story.is_on_node else "cancel"
    for line in ("", cancel, f"promote {US} --yes", f"promote {EU} --hold-seconds long"):
        story.run(eu, f"failover {line}".strip())
    story.run(eu, f"failover promote {EU} --force")
    story.run(eu, f"failover promote {EU} --force --yes")

    def end_drill(**result):
        running = drills.history()[0]
        drills.save(replace(running, steps=["Wrote objects.", "Switched."], **result))

    story.run(us, "drill stop")
    story.run(us, "drill schedule 7d --rpo-seconds 5")
    story.run(us, "drill schedule 1m")
    worker(lambda: end_drill(state="passed", rpo_seconds=0.5, lost_objects=0))
    # With --url, the released command returned at once.
    drill = "drill" if story.is_on_node else "drill --no-wait"
    story.run(us, drill)
    us.rest("POST", "drills/stop")
    worker(lambda: end_drill(state="failed", problem="Too slow."))
    story.run(us, f"{drill} --other-region {EU}")
    us.rest("POST", "drills/stop")
    name = us.api("POST", "drills")["name"]
    for line in (f"show {name}", "stop", "list", "show nothing"):
        story.run(us, f"drill {line}")


@pytest.mark.parametrize("story", ["node"], indirect=True)
def test_planned_failover(story, regions, worker):
    us, eu = regions
    us.put("photos")
    mirror(us, eu)

    def advance():
        for region, other in ((us, EU), (eu, US)):
            exchange_reports((region, other))
            with region.entered():
                supervision.advance_failovers(other)
        work(us, eu)

    worker(advance)
    story.run(eu, f"failover promote {EU} --yes", only=r"^bucket|^mirror \(1 bucket\) |^eu-|still")


@pytest.mark.parametrize("story", ["node", "node-json"], indirect=True)
def test_former_names(story, new_region, settings, tmp_path):
    us, eu = new_region(US), new_region(EU)
    us.put("photos")
    us.put("photos/cat", "meow")
    token = re.search(r"rs3gw-pair[\w-]+", story.run(us, "region_pair --expires-hours 2"))[0]
    story.run(eu, f"region_pair {token}")
    us.api("POST", "rules/", {"name": "out", "bucket": "photos", "region": EU})
    for line in (
        *("region_pair nonsense", "region_test nowhere", "sync_status", "list_users"),
        *(f"what_if photos {EU} --limit 1MB/s", "what_if photos nowhere", "unknown"),
        *(f'what_if photos {EU} --filter \'{{"prefix": "d"}}\'', "unknown --delete"),
        *(f"what_if photos {EU} --filter odd", "unknown --paths", "import_bucket status"),
    ):
        story.run(us, line)
    story.run(us, f"region_test {EU}", only="^ok +Endpoint")

    (secret := tmp_path / "secret").write_text("s" * 20)
    source = f"--endpoint http://127.0.0.1:9 --access-key key --secret-key-file {secret}"
    for line in (
        *(f"start old --from provider --source-bucket older --limit 20Mb {source}", "pause old"),
        *("status old", "status other", "cancel old --wait", "finish other"),
    ):
        story.run(us, f"import_bucket {line}")

    settings.RS3GW_CLUSTER_ENABLED = True
    with us.entered():
        joining.start()
    story.run(us, "cluster_secret status")
    story.run(us, "join_token create --expires 2h")
    name = us.api("GET", "cluster/join-tokens")["tokens"][0]["token_id"]
    story.names[name] = "ID"
    story.run(us, "join_token list")
    if not story.is_json:
        for line in (f"join_token approve {name}", f"join_token revoke {name}"):
            story.run(us, line)
        story.run(us, "cluster_secret rotate")
        story.run(us, "cluster_secret status")
