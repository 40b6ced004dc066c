"""Faults that rules have had. Each function puts one back."""

from replication.core.rule_past import Period, terms_of
from replication.core.rules import ExistingCopies
from replication.regions.expiry import owed_versions
from replication.regions.rules.core import rule_edits
from replication.regions.sync_status import version_status
from replication.regions.unsent import deleted_versions


def expiry_takes_unsent_objects(patch):
    patch.setattr(owed_versions, "rules_delaying_expiry", lambda *_, **__: [])
    patch.setattr(deleted_versions, "keep", lambda *_: None)


def edit_replays_skipped_deletes(patch):
    past_after_edit = rule_edits.past_after_edit

    def as_if_always_so(former, rule, *others, at_ms, **choices):
        past = past_after_edit(former, rule, *others, at_ms=at_ms, **choices)
        return past.with_periods([Period(0, at_ms, terms_of(rule))] if former else [])

    patch.setattr(rule_edits, "past_after_edit", as_if_always_so)


def transform_misses_existing_copies(patch):
    with_choice = rule_edits.with_choice
    patch.setattr(
        rule_edits,
        "with_choice",
        lambda past, _, at_ms: with_choice(past, ExistingCopies.KEEP, at_ms),
    )


def header_overlooks_new_tags(patch):
    arrival_of = version_status.arrival_of
    patch.setattr(
        version_status,
        "arrival_of",
        lambda rule, version, changes, evidence: arrival_of(rule, version, changes[:1], evidence),
    )
