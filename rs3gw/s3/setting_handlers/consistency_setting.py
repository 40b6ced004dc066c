"""How many nodes confirm a write to a bucket, and how many a read asks."""

import json
from collections.abc import Mapping
from typing import Any

from django import forms

from replication.log.core.consistency_and_quorum_sizes import (
    DEGRADE_SECONDS_MAX,
    BadConsistency,
    Consistency,
    ReadMode,
    make_consistency,
)
from replication.log.errors import WriteRefused
from replication.log.writes import bucket_consistency, bucket_writes, write_modes
from rs3gw.common.units import format_duration
from rs3gw.common.web.form_fields import CountField
from rs3gw.s3.setting_handlers.form_base import (
    JsonForm,
    Values,
)
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage.models import Bucket

_CONFIRMED_BY = {"sync": "every node has", "quorum": "most nodes have", "async": "one node has"}
_READS = {
    ReadMode.LATEST: "sees the writes of all nodes that are up",
    ReadMode.LOCAL: "asks one node, and may miss the newest writes",
    ReadMode.QUORUM: "asks most nodes",
}


class ConsistencyForm(JsonForm):
    write = forms.ChoiceField(
        label="A write succeeds when it is on",
        required=False,
        choices=[
            ("", "the region's default number of nodes"),
            ("async", "one node: fastest, copied afterwards (async)"),
            ("quorum", "most nodes: survives a lost node (quorum)"),
            ("sync", "every node: fails while one is down (sync)"),
        ],
    )
    read = forms.ChoiceField(
        label="A read sees",
        choices=[
            ("latest", "the writes of all nodes that are up (latest)"),
            ("local", "what has arrived: may miss writes (local)"),
            ("quorum", "the writes of most nodes, or fails (quorum)"),
        ],
    )
    degrade_after_seconds = CountField(
        label="If a node is down, keep accepting writes after",
        min_value=0,
        max_value=DEGRADE_SECONDS_MAX,
        help_text=(
            "In seconds; applies only if a write needs every node. With 0, writes wait until all "
            "nodes are back."
        ),
    )

    def current_values(self) -> Values:
        return bucket_consistency.consistency_of(self.bucket).to_fields()

    def to_document(self, values: Values) -> bytes:
        try:
            return json.dumps(make_consistency(**values).to_fields()).encode()
        except BadConsistency as error:
            raise forms.ValidationError({"degrade_after_seconds": error.message}) from None


class Handler(JsonSettingHandler):
    title = "Write and read modes"
    tab = Tab.REPLICATION
    meaning = "More nodes make a request safer, but slower."
    form = ConsistencyForm
    defaults = Consistency().to_fields()
    is_reset_if_omitted = True

    def parse(self, values: Mapping[str, Any]) -> Values:
        return super().parse(make_consistency(**values).to_fields())

    def values(self, bucket: Bucket) -> Values:
        if not self.stored_text(bucket):
            return {}
        return super().parse(bucket_consistency.consistency_of(bucket).to_fields())

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        wanted = make_consistency(**values)
        bucket_writes.save_consistency(bucket=bucket, wanted=wanted, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        modes, current = (
            bucket_consistency.consistency_of(bucket),
            bucket_consistency.write_mode(bucket),
        )
        state = f"{current}, degraded from {modes.write}" if is_degraded(bucket) else str(current)
        lines = [f"A write succeeds when {_CONFIRMED_BY[str(current)]} stored it ({state})."]
        if modes.degrade_after_seconds:
            delay = format_duration(modes.degrade_after_seconds)
            lines.append(f"If a node is down, writes continue without it after {delay}.")
        return [*lines, f"A read {_READS[modes.read]} ({modes.read})."]

    def warnings(self, bucket: Bucket) -> list[str]:
        found = super().warnings(bucket)
        if not (self.stored_text(bucket) and bucket_consistency.requires_acks(bucket)):
            return found
        mode = bucket_consistency.write_mode(bucket)
        if write_modes.needed_acks(mode) <= 1:
            found.append("The region has one node, so a write has one copy in any mode. Add nodes.")
        try:
            write_modes.preflight(mode)
        except WriteRefused as error:
            found.append(f"Writes fail now. {error.message}")
        return found


def is_degraded(bucket: Bucket) -> bool:
    """Return whether fewer nodes confirm writes now than the setting asks for."""
    return bucket_consistency.consistency_of(bucket).write not in (
        None,
        bucket_consistency.write_mode(bucket),
    )
