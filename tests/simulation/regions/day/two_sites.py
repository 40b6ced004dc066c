"""A day of two mirrored sites: changes, expiry, quotas, a scrub, a backup and a fail-over."""

import contextlib
import json
import secrets
import time
from dataclasses import dataclass, field

import pytest

from replication.models import OPEN_STATES, BodyChange, CopyJob, HealingJob, IndexChange
from replication.regions.failover import supervision
from replication.repair.healing import scrub_budget, scrub_jobs
from rs3gw.backup import scheduling
from rs3gw.backup_status.backup_registers import REPORTS
from rs3gw.common import clock
from tests.helpers import cache_checks
from tests.simulation.regions.day import old_objects
from tests.simulation.regions.day.measured_nodes import CountingLine, NodeOnDisk, simulate
from tests.simulation.regions.day.old_objects import AGE_DAYS, MODEL_KEY, OldObjects
from tests.simulation.regions.mirror_life.readings import OWNERS, as_owner
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS
from tests.simulation.regions.sites import EU, SECRET, US, key_of

DAY_SECONDS = 86_400
CLIENTS, FAILOVER_ORDER = "the clients' changes", "the order to fail over"
BUCKETS = ("docs", "logs", "builds")
EXPIRING = "tmp/"
QUOTA = {"quota_bytes": 2**40}
ROUNDS_MAX = 60
_RULE = (
    "<Rule><ID>after-{1}</ID><Status>Enabled</Status><Filter><Prefix>{0}</Prefix></Filter>"
    "<Expiration><Days>{1}</Days></Expiration></Rule>"
)
_RULES = _RULE.format("", 365) + _RULE.format(EXPIRING, AGE_DAYS)
LIFECYCLE = f"<LifecycleConfiguration>{_RULES}</LifecycleConfiguration>"


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The day has `periods`. Each begins with its changes and `rounds` of all due tasks.

    The rest of a period is skipped. `OldObjects` explains `sharing` and `bodies_per_file`.
    """

    objects: int
    changes: int
    periods: int
    rounds: int
    main_nodes: int
    sharing: int
    bodies_per_file: int
    percent_under_rules: int
    backup: dict = field(default_factory=dict)

    def objects_in(self, bucket):
        under_rules = self.objects * self.percent_under_rules // 100
        return self.objects - under_rules if bucket == "builds" else under_rules // 2


@contextlib.contextmanager
def two_sites(plan, directory, meter):
    with pytest.MonkeyPatch.context() as patch, cache_checks.unchecked():
        line = CountingLine(meter.add_sent)
        simulate(patch, line)
        try:
            sites = TwoSites(plan, directory, line, meter)
            meter.watch_tasks(patch, [node.database for node in sites.nodes])
            yield sites
        finally:
            for node in line.sites.values():
                node.database.close()


class TwoSites:
    """`docs` keeps history, `logs` has lifecycle rules, and `builds` has neither."""

    def __init__(self, plan, directory, line, meter):
        self._plan, self._directory, self._line, self._meter = plan, directory, line, meter
        self.nodes = []
        self.main, self.standby = self._add_site(US, plan.main_nodes), self._add_site(EU, 1)
        self._add_buckets()
        token = self.main.api("POST", "mirrors/invite")["token"]
        self.standby.api("POST", "mirrors/join", {"token": token})
        self._run(2)
        self._settle()

    def _add_site(self, region, count):
        secret, members = secrets.token_hex(32), []
        for number in range(1, count + 1):
            directory = self._directory / f"{region}-{number}"
            node = NodeOnDisk(region, number, secret, directory, members)
            self._line.sites[node.host] = node
            self.nodes.append(node)
            members.append(node)
            node.start()
            self._run(2 if number > 1 else 0)
        members[0].create_admin()
        return members[0]

    def _add_buckets(self):
        for owner in sorted(set(OWNERS.values())):
            self.main.api("POST", "s3-users/", {"user_id": owner})
            self.main.api("PATCH", f"s3-users/{owner}/", QUOTA)
            key = {"owner": owner, "access_key_id": key_of(owner), "secret_key": SECRET}
            self.main.api("POST", "access-keys/", key)
        for bucket in BUCKETS:
            self._ask("PUT", bucket)
        self.main.api("PUT", "buckets/logs/settings/quota/", {"document": json.dumps(QUOTA)})
        self.main.api("PUT", "buckets/docs/history", {"days": 60})
        for bucket in BUCKETS:
            self._ask("PUT", bucket, MODEL_KEY, body="model")

    def _ask(self, *request, **more):
        answer = as_owner(self.main, *request, **more)
        assert answer.status < 300, answer.body

    def _run(self, rounds):
        for _ in range(rounds):
            clock.sleep(TICK_SECONDS)
            for node in self.nodes:
                node.tick()

    def _settle(self):
        self._run(3)
        for _ in range(ROUNDS_MAX):
            if not (work := [found for node in self.nodes for found in _open_work(node)]):
                return
            self._run(1)
        raise AssertionError(f"This does not end: {[vars(one) for one in work]}")

    # Before the day

    def set_up(self, say=lambda _: None):
        """Add the objects, and do what is done only once for each."""
        with contextlib.ExitStack() as stack:
            for node in self.nodes:
                stack.enter_context(node.hurried())
            with self._meter.charging("filling the indexes"):
                self._fill()
            say("the indexes are filled")
            self._ask("PUT", "logs", "", {"lifecycle": ""}, body=LIFECYCLE)
            self._settle()
            clock.sleep(3600)
            self._settle()
            say("the first passes have ended")
            fields = {"destination": str(self._directory / "backups"), "key": "backup key" * 4}
            fields |= {"interval_seconds": DAY_SECONDS, **self._plan.backup}
            with self.main.entered():
                scheduling.save("default", fields, author="")
            self._run(2)
            assert self._last_backup_at()
            say("the first backup is made")

    def _fill(self):
        plan = self._plan
        bodies = {"sharing": plan.sharing, "bodies_per_file": plan.bodies_per_file}
        groups = [{"bucket": bucket, "count": plan.objects_in(bucket)} for bucket in BUCKETS]
        groups.append({"bucket": "logs", "count": plan.changes // 20, "prefix": EXPIRING})
        with contextlib.ExitStack() as stack:
            for node in self.nodes:
                stack.enter_context(old_objects.without_triggers(node))
            for number, group in enumerate(groups, start=1):
                OldObjects(actor=number << 32, **group, **bodies).add_to(self.nodes)

    def _last_backup_at(self):
        with self.main.entered():
            [report] = REPORTS.read_all().values()
        assert (report.state, report.problem) == ("done", ""), report
        return report.started_at

    # The day

    def pass_day(self):
        """It is the day of the week on which the scrub begins."""
        plan, began_at = self._plan, clock.now()
        assert self._has_expiring(self.standby)
        for period in range(plan.periods):
            clock.sleep(began_at + (period + 1) * DAY_SECONDS / plan.periods - clock.now())
            for node in () if period else self.nodes:
                with node.entered():
                    scrub_jobs.start_scrub(scrub_budget.REGULAR_SCRUB)
            with self._meter.charging(CLIENTS), self.main.entered():
                for number in range(period, plan.changes, plan.periods):
                    self._change(number)
            self._run(plan.rounds)
        assert self._last_backup_at() > began_at
        assert not self._has_expiring(self.standby)

    def _has_expiring(self, node):
        return b"<Contents>" in as_owner(node, "GET", "logs", "", {"prefix": EXPIRING}).body

    def _change(self, number):
        """Of ten changes, six add an object, three replace one and one deletes one."""
        plan, kind, bucket = self._plan, number % 10, BUCKETS[number // 10 % len(BUCKETS)]
        old_key = old_objects.key_of(number * plan.objects_in(bucket) // plan.changes)
        if kind == 9:
            self._ask("DELETE", bucket, old_key)
        else:
            body = old_objects.contents(f"new {number}", is_file=kind == 0)
            self._ask("PUT", bucket, f"new/{number}" if kind < 6 else old_key, body=body)

    def fail_over(self):
        """Return the seconds until the main site refuses writes, and until the other takes them.

        Each is the simulated time plus the processor time of all nodes.
        """
        moments = [_elapsed_seconds()]
        with self._meter.charging(FAILOVER_ORDER):
            self.standby.api("POST", "failover/promote", {"region": EU})
        for node, takes_writes in ((self.main, False), (self.standby, True)):
            self._run_until(node, takes_writes)
            moments.append(_elapsed_seconds())
        self._run(self._plan.rounds)
        return moments[1] - moments[0], moments[2] - moments[1]

    def _run_until(self, asked, takes_writes):
        for turn in range(ROUNDS_MAX):
            if (as_owner(asked, "PUT", "logs", "probe").status == 200) == takes_writes:
                return
            node = self.nodes[turn % len(self.nodes)]
            node.tick()
            # Its thread runs only for one step at a time here.
            with node.entered():
                supervision.supervise()
        raise AssertionError(f"The fail-over is stuck: {self.standby.api('GET', 'failover')}")


def _elapsed_seconds():
    return clock.monotonic() + time.process_time()


def _open_work(node):
    jobs = (model.objects.filter(state__in=OPEN_STATES) for model in (CopyJob, HealingJob))
    with node.entered():
        queues = (*jobs, BodyChange.objects.all(), IndexChange.objects.all())
        return [row for queue in queues for row in queue[:1]]
