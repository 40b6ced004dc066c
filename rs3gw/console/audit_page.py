"""The audit log in the admin, read-only."""

from django.contrib import admin
from django.utils.safestring import SafeString

from cluster.relay.region_lists import NodeOwnedAdmin
from rs3gw.audit.core import descriptions
from rs3gw.audit.models import AuditEntry
from rs3gw.common.web.admin import badge, table, truncated_cell

TONES = {"done": "ok", "refused": "bad", "failed": "warn"}


@admin.register(AuditEntry)
class AuditEntryAdmin(NodeOwnedAdmin):
    time_field = "at"
    nouns = ("entry", "entries")
    list_title = "audit log"
    list_display = ["what", "person", "at", "result", "via", "address"]
    list_filter = ["outcome", "via", "who", "at"]
    search_fields = ["who", "action", "address", "changes"]
    search_help_text = "Search by person, changed item, or address"
    fields = ["at", "person", "result", "difference", "via", "address", "action", "number", "code"]

    @admin.display(description="Who", ordering="who")
    def person(self, entry: AuditEntry) -> str:
        return entry.who or "unknown"

    @admin.display(description="Outcome", ordering="outcome")
    def result(self, entry: AuditEntry) -> SafeString:
        return badge(entry.outcome.capitalize(), TONES.get(entry.outcome, "off"))

    @admin.display(description="What")
    def what(self, entry: AuditEntry) -> SafeString | str:
        return truncated_cell(descriptions.summary(entry.action, entry.changes))

    @admin.display(description="What changed")
    def difference(self, entry: AuditEntry) -> SafeString:
        rows = descriptions.change_rows(entry.changes)
        return table(["What", "Field", "Before", "After"], rows, "no recorded value")
