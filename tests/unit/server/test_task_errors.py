"""Errors of background tasks: their steps are independent, and their texts hold no secrets."""

import pytest

from rs3gw.common.background_tasks.error_summary import CHARS_MAX, summarize
from rs3gw.common.background_tasks.steps import run_steps

RANDOM = "q8Zr1/KpLm0XyTa+7Vb3NcWd5EfGh9JsUo2IiRe4"


def test_run_steps_continues_after_failure_and_raises_first_error():
    ran = []
    with pytest.raises(ZeroDivisionError):
        run_steps(lambda: 1 / 0, lambda: ran.append("second"), lambda: {}["missing"])
    assert ran == ["second"]


@pytest.mark.parametrize(
    "text",
    [
        "cannot reach redis://:hunter2@broker:6379/0",
        "cannot reach amqp://user:hunter2/x@broker",
        "POST https://hooks.example.com/services/hunter2 failed",
        "Max retries exceeded with url: /hook/hunter2 (Caused by ...)",
        "GET /b/k?X-Amz-Signature=hunter2",
        "host=db password=hunter2",
        "{'secret_key': 'a hunter2'}",
        '{"token": "hunter2"}',
        "invalid header b'Bearer hunter2'",
        "duplicate key\nDETAIL: Key (value)=(hunter2) already exists.",
        f"invalid literal: '{RANDOM}'",
    ],
)
def test_error_summary_masks_secrets(text):
    summary = summarize(ValueError(text))
    assert "hunter2" not in summary
    assert RANDOM[-10:] not in summary


@pytest.mark.parametrize(
    "text",
    [
        "[Errno 28] No space left on device: '/var/lib/rs3gw/node-1/blobs/incoming'",
        "no such table: replication_bucketreplicationconfig",
        "NOT NULL constraint failed: s3_accesskey.user_id",
    ],
)
def test_error_summary_keeps_the_cause(text):
    assert summarize(OSError(text)) == f"OSError: {text}"


def test_error_summary_is_one_short_line():
    assert summarize(TimeoutError()) == "TimeoutError"
    assert len(summarize(ValueError("a \x1b" * 10_000))) == CHARS_MAX
