"""Makes one list of the findings of several nodes, and reads values from it."""

from collections.abc import Iterable, Sequence

from rs3gw.conditions.core.condition import TONES_WORST_FIRST, Finding
from rs3gw.conditions.core.declared import CONDITIONS

_RANKS = {name: rank for rank, name in enumerate(CONDITIONS)}


def worst_first(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings whose tone is not "ok", with the most severe first.

    Findings of one tone are sorted as their conditions are declared, and then by node. So every
    node puts the same finding first.
    """
    listed = (finding for finding in findings if finding.tone != "ok")
    return sorted(
        listed,
        key=lambda finding: (
            _tone_rank(finding),
            _RANKS.get(finding.id, len(_RANKS)),
            finding.node,
        ),
    )


def _tone_rank(finding: Finding) -> int:
    return TONES_WORST_FIRST.index(finding.tone)


def is_covered(finding: Finding, known: Iterable[Finding]) -> bool:
    """Return whether known findings name the same condition for all subjects of a finding."""
    is_same_anywhere = finding.condition.is_of_region or finding.condition.is_about_peer
    return finding.values.keys() <= {
        about
        for one in known
        if one.id == finding.id and (is_same_anywhere or one.node == finding.node)
        for about in one.values
    }


def news(reported: Iterable[Finding], known: Sequence[Finding]) -> list[Finding]:
    """Return the reported findings that are not known, or that are worse than is known."""
    found: list[Finding] = []
    for finding in worst_first(reported):
        as_bad = (one for one in (*known, *found) if _tone_rank(one) <= _tone_rank(finding))
        if not is_covered(finding, as_bad):
            found.append(finding)
    return found


def values_at(node: str, findings: Iterable[Finding]) -> dict[tuple[str, str], float]:
    """Return the values of a node and of its region that are not 0, by condition and subject."""
    values: dict[tuple[str, str], float] = {}
    for one in findings:
        if one.node == node or one.condition.is_of_region:
            for about, value in one.values.items():
                if value > values.get((one.id, about), 0.0):
                    values[one.id, about] = value
    return values
