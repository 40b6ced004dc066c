"""What a rule says about its progress."""

import pytest

from replication.regions.sync_status.core.rule_progress import describe_progress, progress_of

MIB = 2**20
IDLE = {"changes": 0, "parked": 0, "waiting_bytes": 0, "job_bytes": None, "rate": 0.0}
WAITING = {"changes": 3, "waiting_bytes": 6 * MIB}


@pytest.mark.parametrize(
    ("figures", "percent", "text"),
    [
        ({}, 100, "Nothing waits"),
        ({"parked": 2}, 99, "Changes that need an operator: 2"),
        ({"unknown": ["node-2"]}, None, "Nothing waits on the nodes that answer"),
        (WAITING, 40, "40 % done; 6.0 MiB to send, and nothing is being sent"),
        (WAITING | {"rate": MIB}, 40, "40 % done; 6.0 MiB to send at 1.0 MiB/s, about 6.0 s left"),
        (WAITING | {"job_bytes": 8 * MIB}, 20, "20 % done; 8.0 MiB to send, and nothing is"),
        (WAITING | {"unknown": ["node-2"]}, None, "At least 6.0 MiB to send"),
        ({"job_bytes": 0}, 99, "99 % done; 0 B to send"),
    ],
)
def test_rule_is_complete_only_when_nothing_is_left_on_any_node(figures, percent, text):
    progress = progress_of(total_bytes=10 * MIB, **IDLE | figures)
    assert progress.percent == percent
    assert describe_progress(progress).startswith(text)
