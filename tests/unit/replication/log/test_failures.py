"""Every cause of a failed delivery has a message and a fix, and is actually reported."""

import ast
from pathlib import Path

import pytest

from replication.core.failure_causes import (
    CATALOGUE,
    Cause,
    Page,
    advice_for,
    explain,
    parse_refusal,
    reason_text,
)
from replication.log.core.circuit_breaker import Outcome

ROOT = Path(__file__).resolve().parents[4]
# What makes the result of an event that was not taken.
MAKERS = {"ItemResult", "_result", "Result", "_Pack"}


@pytest.mark.parametrize("cause", Cause)
def test_each_failure_cause_has_title_fix_and_page(cause):
    advice = CATALOGUE[cause]
    title = advice.title("eu-west-1")
    assert title[0].isupper() or title.startswith("eu-west-1")
    assert "{" not in title + advice.because()
    assert advice.fix.endswith(".") and len(advice.fix.split()) >= 5
    assert advice.page in Page


def test_every_link_failure_outcome_has_a_cause():
    assert {outcome.reported for outcome in Outcome} - {"ok"} <= {cause.value for cause in Cause}


def test_every_parked_or_retry_result_in_source_code_gives_a_reason():
    """A reason without a cause is classified as `other`, which is useless."""
    bare = []
    for path in (ROOT / "replication").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if not isinstance(node, ast.Call) or ast.unparse(node.func) not in MAKERS:
                continue
            given = [*node.args, *(keyword.value for keyword in node.keywords)]
            codes = {arg.value for arg in given if isinstance(arg, ast.Constant)}
            names = ast.unparse(node)
            if codes & {"parked", "retry"} and not any(
                word in names for word in ("tell(", "reason", "REASON")
            ):
                bare.append(f"{path.name}:{node.lineno}")
    assert bare == []


def test_failure_reason_round_trips_through_text():
    assert parse_refusal(f"parked {reason_text(Cause.CLOCK_SKEW, 'its clock is 9 s ahead')}") == (
        Cause.CLOCK_SKEW,
        "its clock is 9 s ahead",
    )
    assert parse_refusal(f"parked {reason_text(Cause.NOT_SHARED)}") == (Cause.NOT_SHARED, "")
    assert parse_refusal("need_body 0a1b") == (Cause.BODY_MISSING, "")
    assert parse_refusal("no answer") == (Cause.NO_ANSWER, "")
    assert parse_refusal("parked a_later_release: says this") == (
        Cause.OTHER,
        "a_later_release: says this",
    )


def test_failure_explanation_omits_exception_text():
    assert (
        explain("cannot_apply", "KeyError: 'x'", it="node-2") == "node-2 failed to apply the change"
    )
    assert explain("refused", "InvalidStorageClass.") == (
        "it refuses the change (InvalidStorageClass)"
    )
    assert explain("", "the lane is paused") == "the lane is paused"
    assert advice_for("of a later release") is CATALOGUE[Cause.OTHER]


@pytest.mark.parametrize("cause", Cause)
def test_each_failure_cause_is_documented(cause):
    assert f"| `{cause}` |" in (ROOT / "docs/reference/console.md").read_text(encoding="utf-8")
