"""How long a bucket protects overwritten and deleted versions."""

import json
from collections.abc import Mapping
from typing import Any

from replication.log.writes import history_period
from rs3gw.people.members import NotForMember
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.setting_handlers.form_base import (
    JsonForm,
    Values,
    days_field,
    flag_field,
    format_count,
)
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, Tab
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket
from rs3gw.storage.past_versions import history_complete_since


class HistoryForm(JsonForm):
    days = days_field("Keep history for how many days", "Empty turns history off.")
    delete_older = flag_field("Permanently delete older versions, including existing ones")

    def current_values(self) -> Values:
        if current_actor().member_id:
            self.fields["days"].help_text = "Only an admin can shorten it or turn it off again."
        return super().current_values()


class Handler(JsonSettingHandler):
    title = "History"
    tab = Tab.SETTINGS
    meaning = (
        "You can see and restore the bucket as it was at any time within these days. No access key "
        "can delete the versions that this needs. Versioning is turned on."
    )
    unset = "Off: clients can delete older versions permanently."
    form = HistoryForm
    is_for_team_owners = True
    defaults = {"days": 0, "delete_older": False}

    def parse(self, values: Mapping[str, Any]) -> Values:
        history_period.check(**values)
        return super().parse(values)

    def values(self, bucket: Bucket) -> Values:
        stored = json.loads(bucket.history or "{}")
        return {name: stored[name] for name in self.defaults if stored.get(name)}

    def save(self, bucket: Bucket, values: Mapping[str, Any], *, author: str) -> None:
        if (actor := current_actor()).member_id:
            actor.require(bucket, "PutBucketVersioning")
            now, wanted = ({**self.defaults, **one} for one in (self.values(bucket), values))
            if wanted["days"] < now["days"] or wanted["delete_older"] > now["delete_older"]:
                raise NotForMember(
                    "Members can only turn history on or extend it. Ask an admin to shorten it, "
                    "or to delete older versions."
                )
        history_period.save(bucket, **values, author=author)

    def summary(self, bucket: Bucket) -> list[str]:
        return _summary_lines(bucket) if bucket.history else []


def _summary_lines(bucket: Bucket) -> list[str]:
    history = History.from_text(bucket.history)
    return [
        f"Kept for {format_count(history.days, 'day')}: no access key or lifecycle rule can "
        "delete it.",
        f"Complete since {history_complete_since(bucket):%F %T} UTC. Older versions "
        + (
            "are deleted."
            if history.delete_older
            else "are kept until a client or a lifecycle rule deletes them."
        ),
    ]
