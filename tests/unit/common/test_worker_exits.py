"""A worker is in a crash loop only while its exits are both many and recent."""

from rs3gw.common import clock, process_state
from rs3gw.common.background_tasks import worker_exits


def test_three_exits_within_five_minutes_are_a_crash_loop_that_ends_by_itself(monkeypatch):
    def is_crash_loop_at(second, *, exits):
        monkeypatch.setattr(clock, "monotonic", lambda: second)
        if exits:
            worker_exits.record()
        return worker_exits.is_crash_loop()

    try:
        assert not any(is_crash_loop_at(second, exits=True) for second in (0, 200, 400, 600, 700.5))
        assert is_crash_loop_at(710, exits=True)
        assert is_crash_loop_at(899, exits=False)
        assert not is_crash_loop_at(900, exits=False)
    finally:
        process_state.reset()
