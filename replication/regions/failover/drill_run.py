"""Runs a drill: a forced fail-over right after writes, the planned way back, and a comparison.

All times are taken on this node, so the clocks of the regions need not agree.
"""

import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from replication.models import ReplicationRegion
from replication.regions.core.drill_names import DRILL_OWNER
from replication.regions.failover import (
    drill_buckets,
    drills,
    key_checks,
    lag_reports,
    main_sites,
    operator_steps,
    report_exchange,
    takeover_plan,
)
from replication.regions.failover.core import Phase
from replication.regions.failover.drills import Drill, DrillSchedule
from replication.regions.region_endpoints import DRILL, FAILOVER, DrillStep
from replication.regions.rules import rule_writes
from rs3gw.common import clock, stopping
from rs3gw.common.crypto import named_keys
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
WRITES = 20
WRITE_PAUSE_SECONDS = 0.05
POLL_SECONDS = 0.5
REQUEST_TIMEOUT_SECONDS = 60.0
INTERRUPTED = "The node that ran the drill was stopped. Run the drill again."


class DrillRun:
    def __init__(self, drill: Drill) -> None:
        self._drill = drill
        self._name, self._region = drill.name, drill.other_region
        self._written: dict[str, str] = {}
        self._written_at: dict[str, float] = {}

    def run(self) -> None:
        problem = ""
        try:
            key_checks.require_usable()
            self._prepare()
            self._fail_over()
            self._fail_back()
            self._verify()
            self._try_keys()
        except Rs3gwError as error:
            problem = error.message
        except Exception as error:
            logger.exception("the drill %s failed", self._name)
            problem = f"{type(error).__name__}: {error}"
        if self._is_running():
            state = drills.FAILED if problem else drills.PASSED
            drills.save(replace(self._drill, state=state, problem=problem))

    def _prepare(self) -> None:
        self._begin(f"Create a bucket and copy it to {self._region}")
        report_exchange.call_region(self._region, FAILOVER, {"decisions": []})
        region = ReplicationRegion.objects.get(name=self._region)
        if not region.is_enabled:
            raise ControlError(f"Replication to {region.name} is paused.")
        bucket_writes.create_bucket(name=self._name, owner=DRILL_OWNER)
        rule_writes.save_rule(name=self._name, bucket=self._name, region=region, author="drill")
        self._write_locally()
        self._wait(lambda: self._request_step("read") == self._written)
        # The other region may ask any of our nodes which buckets are copied.
        self._wait(lambda: lag_reports.do_members_know_rule(self._region, self._name))

    def _try_keys(self) -> None:
        if named_keys.exist():
            self._begin(f"Try the encryption keys in {self._region}")
            self._request_step("keys")

    def _fail_over(self) -> None:
        self._begin(f"Write, then force a fail-over to {self._region}")
        for _ in range(WRITES):
            clock.sleep(WRITE_PAUSE_SECONDS)
            self._write_locally()
        failed_at = clock.monotonic()
        arrived = self._request_step("promote")["keys"]
        missing = [at for key, at in self._written_at.items() if key not in arrived]
        self._wait(self._write_remotely)
        self._begin(
            "Wait until this region refuses writes and has sent the rest",
            rpo_seconds=round(failed_at - min(missing, default=failed_at), 3),
            missing_objects=len(missing),
            rto_seconds=round(clock.monotonic() - failed_at, 3),
        )
        self._wait(lambda: self._phase() is Phase.DONE)
        if self._write_locally():
            raise ControlError("The old main region still accepted a write.")

    def _fail_back(self) -> None:
        self._begin(f"Return by a planned fail-over while {self._region} takes writes")
        self._wait(
            lambda: operator_steps.promote(self._region, buckets=[self._name], author="drill")
        )
        self._wait(
            lambda: (
                self._phase() is Phase.CANCELLED
                or (not self._write_remotely() and self._write_locally())
            )
        )
        if self._phase() is Phase.CANCELLED:
            decision = main_sites.find_decision(self._region, self._name)
            raise ControlError(takeover_plan.describe_status(decision, self._region))
        last_there, first_here = sorted(self._written_at.values())[-2:]
        # A planned fail-over promises that everything is here at its first write.
        lost = self._written.items() - drill_buckets.read_digests(self._name).items()
        self._begin(
            "Read every object in both regions",
            return_seconds=round(first_here - last_there, 3),
            written_objects=len(self._written),
            lost_objects=len(lost),
        )
        if lost:
            raise ControlError(f"Acknowledged writes that were lost: {len(lost)}.")

    def _verify(self) -> None:
        def is_equal() -> bool:
            differing = (
                drill_buckets.read_digests(self._name).items() ^ self._request_step("read").items()
            )
            self._drill = replace(self._drill, keys_different=len(dict(differing)))
            return not differing

        self._wait(lambda: self._phase() is Phase.DONE and is_equal())
        targets = drills.schedules().get(self._region, DrillSchedule())
        for name, measured, target in (
            ("RPO", self._drill.rpo_seconds, targets.rpo_seconds),
            ("RTO", self._drill.rto_seconds, targets.rto_seconds),
        ):
            if measured and 0 < target < measured:
                raise ControlError(f"The {name} of {measured} s misses its target of {target} s.")

    def _begin(self, step: str, **measured: Any) -> None:
        steps = [*self._drill.steps, f"{self._drill.age_seconds:.1f} s: {step}"]
        self._drill = replace(self._drill, steps=steps, **measured)
        drills.save(self._drill)

    def _wait(self, condition: Callable[[], object]) -> None:
        problem = ""
        while self._drill.age_seconds < drills.SECONDS_MAX:
            if stopping.is_stopping() or not self._is_running():
                raise ControlError(INTERRUPTED)
            try:
                if condition():
                    return
            except Rs3gwError as error:
                problem = error.message
            clock.sleep(POLL_SECONDS)
        raise ControlError(
            f"The drill did not finish within {drills.SECONDS_MAX} s. {problem}".strip()
        )

    def _is_running(self) -> bool:
        stored = drills.find(self._name)
        return stored is not None and stored.state == drills.RUNNING

    def _phase(self) -> Phase | None:
        decision = main_sites.find_decision(self._region, self._name)
        return decision.phase if decision else None

    def _request_step(self, action: str) -> Any:
        message = DrillStep(bucket=self._name, action=action)
        return report_exchange.call_region(self._region, DRILL, message, REQUEST_TIMEOUT_SECONDS)

    def _write_locally(self) -> bool:
        return self._record_write(drill_buckets.write_test_object(self._name))

    def _write_remotely(self) -> bool:
        return self._record_write(self._request_step("write"))

    def _record_write(self, written: dict[str, str]) -> bool:
        self._written |= written
        self._written_at |= dict.fromkeys(written, clock.monotonic())
        return bool(written)
