"""Every cause for which a change does not arrive has words and a way out, and is really told."""

import ast
from pathlib import Path

import pytest

from replication.core.failures import CATALOGUE, Cause, Page, advice_on, explain, read, reason_text
from replication.log.core.circuit_breaker import Outcome

ROOT = Path(__file__).resolve().parents[3]
# What makes the result of an event that was not taken.
MAKERS = {"ItemResult", "_result", "Result", "_Pack"}


@pytest.mark.parametrize("cause", Cause)
def test_each_cause_has_a_sentence_a_way_out_and_a_page(cause):
    advice = CATALOGUE[cause]
    title = advice.title("eu-west-1")
    assert title[0].isupper() or title.startswith("eu-west-1")
    assert "{" not in title + advice.because()
    assert advice.fix.endswith(".") and len(advice.fix.split()) >= 5
    assert advice.page in Page


def test_whatever_shuts_a_link_is_a_cause():
    assert {outcome.value for outcome in Outcome} - {"ok"} <= {cause.value for cause in Cause}


def test_no_change_is_refused_without_a_cause():
    """Words alone would end in `other`, which helps nobody."""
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


def test_an_answer_is_read_as_it_was_told():
    assert read(f"parked {reason_text(Cause.CLOCK_SKEW, 'its clock is 9 s ahead')}") == (
        Cause.CLOCK_SKEW,
        "its clock is 9 s ahead",
    )
    assert read(f"parked {reason_text(Cause.NOT_SHARED)}") == (Cause.NOT_SHARED, "")
    assert read("need_body 0a1b") == (Cause.BODY_MISSING, "")
    assert read("no answer") == (Cause.NO_ANSWER, "")
    assert read("parked a_later_release: says this") == (Cause.OTHER, "a_later_release: says this")


def test_people_are_spared_the_words_of_exceptions():
    assert (
        explain("cannot_apply", "KeyError: 'x'", it="node-2") == "node-2 failed to apply the change"
    )
    assert explain("refused", "InvalidStorageClass.") == (
        "it refuses the change (InvalidStorageClass)"
    )
    assert explain("", "the lane is paused") == "the lane is paused"
    assert advice_on("of a later release") is CATALOGUE[Cause.OTHER]


@pytest.mark.parametrize("cause", Cause)
def test_each_cause_is_in_the_documents(cause):
    assert f"| `{cause}` |" in (ROOT / "docs" / "console.md").read_text(encoding="utf-8")
