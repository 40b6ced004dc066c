"""The condition and the alert that each fault raises, or why it raises none."""

from typing import NamedTuple

from tests.faults.chaos import faults

VICTIM, OTHERS = 2, (0, 1)


class Sign(NamedTuple):
    arguments: tuple
    condition: str
    alert: str
    plan: tuple = ()


_GONE = ("node_failed", "Rs3gwNodeFailed")
_UNWRITABLE = ("writes_fail", "Rs3gwWritesFail")
SIGNS = {
    faults.killed: Sign((VICTIM,), *_GONE),
    faults.power_lost: Sign((VICTIM,), *_GONE),
    faults.frozen: Sign((VICTIM,), *_GONE),
    faults.partitioned: Sign((OTHERS, [VICTIM]), *_GONE),
    faults.mute: Sign((VICTIM,), *_GONE),
    faults.deaf: Sign((VICTIM,), *_GONE),
    faults.bridged: Sign((0, VICTIM), "node_unreachable", "Rs3gwNodeUnreachable"),
    faults.full_disk: Sign((VICTIM,), *_UNWRITABLE),
    faults.disk_without_names: Sign((VICTIM,), *_UNWRITABLE),
    faults.failing_disk: Sign((VICTIM, "write"), *_UNWRITABLE),
    faults.without_worker: Sign((VICTIM,), "worker_down", "Rs3gwWorkerDown"),
    faults.wrong_clock: Sign((VICTIM, 3600), *_GONE),
    faults.replaced_disk: Sign((VICTIM,), *_GONE),
    # The others see a node that has failed. It says why by itself.
    faults.without_database: Sign(
        (VICTIM,), "node_failed", "Rs3gwWritesFail", (("database", "postgres"),)
    ),
}
WITHOUT_SIGN = {
    faults.lossy: "TCP repeats what is lost. Changes that come late raise `oldest_waiting`.",
    faults.slow: "A slow line is no fault. Changes that come late raise `oldest_waiting`.",
    faults.drifting_clock: "It does no harm until the clock is as far off as `wrong_clock`.",
    faults.without_broker: "The worker runs the tasks by itself, and starts another broker.",
}
