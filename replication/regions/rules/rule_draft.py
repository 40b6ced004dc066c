"""Previews an unsaved rule: a summary, counts, a test with one key, and equivalent API calls."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from django.conf import settings

from replication.core.rules import Rule
from replication.models import BucketReplicationConfig, RegionKind, ReplicationRegion
from replication.regions.rules import effect_lookup
from replication.regions.rules.core.rule_commands import NotReversible, curl_command, reverse_rule
from replication.regions.rules.core.rule_effects import Effect
from replication.regions.rules.core.rule_wording import describe_filter, rule_notes
from replication.regions.rules.destination_checks import destination_warnings, key_warnings
from replication.regions.rules.rule_preview import Preview, Trial, evaluate_key, preview
from rs3gw.common.slots import Slot

# Shell variables in the commands: the page does not know by which address a node is reached.
LOCAL_NODE_VARIABLE = "$NODE"
REMOTE_NODE_VARIABLE = "$OTHER"


@dataclass(frozen=True, slots=True, kw_only=True)
class S3Call:
    """A rule as an S3 call.

    `unsaid` names the rule's options that S3 does not have.
    """

    text: str
    unsaid: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Calls:
    """A rule as commands.

    Attributes:
        rest: For the REST API of this region.
        s3: For the S3 API.
        mirror: Creates the reverse rule in the other region; "" if there is none.
    """

    rest: str
    s3: S3Call
    mirror: str = ""
    no_mirror: str = ""


# Writes a rule as a call of the S3 API.
s3_call: Slot[[Rule], S3Call] = Slot()


def api_calls_for(rule: Rule, choices: Mapping[str, Any]) -> Calls:
    """Return a rule as commands; it need not be saved."""
    stored = BucketReplicationConfig.objects.select_related("region").filter(name=rule.name)
    former = next((row.to_rule() for row in stored), None)
    mirror, no_mirror = "", ""
    try:
        mirror = _reverse_rule_command(rule)
    except NotReversible as error:
        no_mirror = str(error)
    return Calls(
        rest=curl_command(rule, node=LOCAL_NODE_VARIABLE, former=former, choices=choices),
        s3=s3_call(rule),
        mirror=mirror,
        no_mirror=no_mirror,
    )


def _reverse_rule_command(rule: Rule) -> str:
    kind = ReplicationRegion.objects.filter(name=rule.region).values_list("kind", flat=True)
    if kind.first() == RegionKind.S3:
        raise NotReversible(
            f"{rule.region} is an S3 endpoint: it stores copies but cannot send any back."
        )
    return curl_command(
        reverse_rule(rule, own_region=settings.RS3GW_REGION), node=REMOTE_NODE_VARIABLE
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Draft:
    """The preview of an unsaved rule.

    Attributes:
        words: Its filter as text; "" if it selects all objects.
        notes: Its other effects, a sentence each.
        tried: The result for the key to test; None without one.
    """

    rule: Rule
    words: str
    notes: tuple[str, ...]
    effect: Effect
    preview: Preview
    tried: Trial | None
    calls: Calls


def preview_draft(
    rule: Rule,
    *,
    key: str = "",
    tags: Mapping[str, str],
    seconds_max: float | None = None,
    leave_mirror: bool = False,
    choices: Mapping[str, Any] | None = None,
) -> Draft:
    """Preview an unsaved rule, and test it with `key`; raise `ControlError` without its bucket.

    `choices` are the editor's choices about existing copies, which the REST command repeats.
    """
    fields = {**(choices or {}), **({"leave_mirror": True} if leave_mirror else {})}
    found = preview(rule, seconds_max=seconds_max, leave_mirror=leave_mirror)
    warnings = [*destination_warnings(rule), *key_warnings(rule), *found.warnings]
    return Draft(
        rule=rule,
        words=describe_filter(rule.filter),
        notes=tuple(rule_notes(rule)),
        effect=effect_lookup.effect(rule, leave_mirror=leave_mirror),
        preview=replace(found, warnings=warnings),
        tried=evaluate_key(rule, key, tags, leave_mirror=leave_mirror) if key else None,
        calls=api_calls_for(rule, fields),
    )


def parse_tags(text: str) -> dict[str, str]:
    """Return tags written as `tier=hot, keep=yes`, without those that have no name."""
    pairs = (part.partition("=") for part in text.split(","))
    return {name.strip(): value.strip() for name, _, value in pairs if name.strip()}
