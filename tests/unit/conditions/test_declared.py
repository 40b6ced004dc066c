"""Each condition is declared once, is looked for, and has an alert or a reason for none."""

import re

import pytest

from rs3gw.alerts.core.alert_rules import DEFAULTS
from rs3gw.alerts.models import AlertRule
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import PROBLEM_TONES, Condition
from rs3gw.conditions.core.declared import CONDITIONS
from tests.faults.chaos import faults
from tests.faults.chaos.fault_signs import SIGNS, WITHOUT_SIGN
from tests.helpers.monitoring import ROOT, alerts


def test_each_warning_has_an_alert_or_a_written_reason():
    names = {rule["alert"] for rule in alerts()}
    for one in CONDITIONS.values():
        if one.tone in PROBLEM_TONES:
            assert one.advice and bool(one.alerts) != bool(one.why_no_alert), one.id
        assert set(re.findall(r"Rs3gw\w+", one.why_no_alert)) <= names


def test_warning_without_alert_or_reason_is_refused():
    with pytest.raises(AssertionError, match="why_no_alert"):
        Condition(id="new", tone="warn", sentence="It is wrong", advice="Mend it.")
    with pytest.raises(AssertionError, match="with the tone warn"):
        declared.LINK_PAUSED.finding(tone="warn")


def test_findings_come_only_from_conditions_and_each_condition_is_looked_for():
    folders = [ROOT / "rs3gw" / name for name in ("console", "monitoring")]
    texts = {path: path.read_text(encoding="utf-8") for path in ROOT.glob("rs3gw/**/*.py")}
    assert not [p for p in texts if p.parent in folders and re.search(r"\bFinding\(", texts[p])]
    used = set(re.findall(r"declared\.([A-Z_]+)", "".join(texts.values())))
    assert {name.upper() for name in CONDITIONS} - used == set()


def test_names_are_unique_and_can_be_stored():
    assert len({rule.name for rule in DEFAULTS}) == len(DEFAULTS)
    assert len(CONDITIONS) == sum(isinstance(one, Condition) for one in vars(declared).values())
    assert max(map(len, CONDITIONS)) <= AlertRule._meta.get_field("measure").max_length


@pytest.mark.parametrize(("percent", "tone"), [(79.9, "ok"), (80, "warn"), (95, "bad")])
def test_tone_of_a_quota_follows_its_alerts(percent, tone):
    assert declared.QUOTA_USED.tone_at(percent) == tone


def test_each_chaos_fault_has_a_condition_or_a_written_reason():
    found = {f for n, f in vars(faults).items() if hasattr(f, "__wrapped__") and n[0] != "_"}
    assert found == {*SIGNS, *WITHOUT_SIGN}
    assert {sign.condition for sign in SIGNS.values()} <= CONDITIONS.keys()
