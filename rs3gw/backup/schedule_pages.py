"""The admin's page "Backups", and the form of a schedule."""

from dataclasses import asdict, replace
from typing import Any

from django import forms
from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from rs3gw.backup import kept_pages, scheduling
from rs3gw.backup.scheduling import MAY_CHANGE, MAY_SEE
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.backup_registers import SCHEDULES
from rs3gw.backup_status.core.backup_plans import (
    DEFAULT_NAME,
    KEPT_PERIODS,
    BadPlan,
    Contents,
    Scope,
)
from rs3gw.backup_status.core.backup_states import BackupState
from rs3gw.backup_status.node_backups import NodeBackup
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_exact_duration, format_exact_rate
from rs3gw.common.web.admin import secret_before_saving
from rs3gw.common.web.buttons import Button
from rs3gw.common.web.form_fields import (
    CountField,
    DurationField,
    PastedKeyField,
    RateField,
    SizeField,
)
from rs3gw.common.web.pages import errors_as_messages, page, redirect_back, respond
from rs3gw.s3.admin.addresses import require_permission

USUAL_FOLDER = "/var/backups/rs3gw"
CONTENTS = {
    Contents.EVERYTHING: "Everything",
    Contents.INDEX: "Settings, index and small objects",
    Contents.SETTINGS: "Settings only",
}
SCOPES = {
    Scope.REGION: "One backup of the region, which sends only what is new",
    Scope.NODE: "A full file of each node",
}
CHIPS = {
    BackupState.WAITING: ("Waiting", "off"),
    BackupState.WRITING: ("Writing", "info"),
    BackupState.CHECKING: ("Checking", "info"),
    BackupState.DONE: ("Checked", "ok"),
    BackupState.FAILED: ("Failed", "bad"),
    BackupState.STOPPED: ("Stopped", "off"),
}
_SECRET_INPUT = forms.PasswordInput({"autocomplete": "new-password"}, render_value=True)


class ScheduleForm(forms.Form):
    name = forms.CharField()
    destination = forms.CharField(
        help_text="A folder, best on another machine's disk, or s3://bucket/prefix."
    )
    endpoint = forms.CharField(required=False, help_text="Such as https://s3.example.com")
    signing_region = forms.CharField(required=False)
    access_key = PastedKeyField(required=False)
    secret_key = PastedKeyField(required=False, widget=_SECRET_INPUT)
    contents = forms.ChoiceField(
        choices=list(CONTENTS.items()),
        widget=forms.RadioSelect,
        help_text="With its index, a node that has lost its data directory finds the large "
        "objects on its other disks again.",
    )
    scope = forms.ChoiceField(
        label="Kind",
        choices=list(SCOPES.items()),
        widget=forms.RadioSelect,
        required=False,
        help_text="Contents other than everything are always a file of each node.",
    )
    interval_seconds = DurationField(label="Every", help_text="Such as 6 h, 1 d or 7 d.")
    start_time = forms.CharField(label="Counted from", help_text="A time of day in UTC.")
    keep = CountField(
        label="Newest backups to keep",
        help_text="Those that exist stay until their old time.",
    )
    keep_days = CountField(label="Days to keep a daily backup", required=False)
    keep_weeks = CountField(label="Weeks to keep a weekly backup", required=False)
    keep_months = CountField(label="Months to keep a monthly backup", required=False)
    monthly_read_back_bytes = SizeField(
        label="Read back each month",
        required=False,
        help_text="Checks download so much of the new and older files to find damage. A provider "
        "may charge for it.",
    )
    limit_bytes_per_second = RateField(
        label="Bandwidth limit", required=False, help_text="Such as 20 MB/s."
    )
    # `scheduling.save` needs the exact text: a stored key may have quotes of its own.
    key = forms.CharField(
        label="Backup key",
        required=False,
        widget=_SECRET_INPUT,
        help_text="It encrypts the backups. Leave it empty to get a new one.",
    )

    def __init__(self, data: Any, *, name: str) -> None:
        schedules = SCHEDULES.read_all()
        if name and name not in schedules:
            raise Http404("There is no such schedule.")
        new = replace(scheduling.new_plan(), destination=USUAL_FOLDER)
        plan = schedules[name].plan if name else new
        free_name = "" if DEFAULT_NAME in schedules else DEFAULT_NAME
        super().__init__(data, initial={**asdict(plan), "name": name or free_name})
        self._taken_names = schedules.keys() - {name}
        if name:
            self.fields["name"].disabled = True
            self.fields["secret_key"].help_text = "Leave it empty to keep it."
            self.fields[
                "key"
            ].help_text = "Leave it empty to keep it. Earlier backups still need the earlier key."

    def clean(self) -> dict[str, Any]:
        given, amounts = self.cleaned_data, (*KEPT_PERIODS, "limit_bytes_per_second")
        if given.get("monthly_read_back_bytes") is None:
            given.pop("monthly_read_back_bytes", None)
        scope = given.get("scope") or self.initial["scope"]
        return given | {name: given.get(name) or 0 for name in amounts} | {"scope": scope}

    def clean_name(self) -> str:
        if self.cleaned_data["name"] in self._taken_names:
            raise forms.ValidationError("A schedule has this name already.")
        return str(self.cleaned_data["name"])


def _order_button(label: str, action: str, name: str, node: str = "") -> Button:
    page_name, value = f"admin:backup-{action}", f"{name}/{node}"
    return Button(label, page_name, field="backup", value=value, permission=MAY_CHANGE)


def _row(one: NodeBackup) -> dict[str, Any]:
    label, tone = CHIPS[one.state]
    if one.is_overdue and not one.is_running and one.state is not BackupState.FAILED:
        label, tone = "Overdue", "warn"
    elif one.problem and one.state is BackupState.DONE:
        label, tone = "Incomplete", "warn"
    action = ("Stop", "stop") if one.is_running else ("Back up", "now")
    return {
        "node": one,
        "folder": one.last_file.rpartition("/")[0],
        "label": label,
        "tone": tone,
        "next_seconds": one.next_backup_at and max(1, one.next_backup_at.timestamp() - clock.now()),
        "button": _order_button(*action, one.schedule, one.node_id),
    }


@page("backups/", "backups")
def backups_page(request: HttpRequest) -> HttpResponse:
    require_permission(request, MAY_SEE)
    statuses = node_backups.statuses()
    cards = [
        {
            "name": name,
            "plan": schedule.plan,
            "contents": CONTENTS[schedule.contents],
            "interval": format_exact_duration(schedule.interval_seconds),
            "limit": format_exact_rate(schedule.limit_bytes_per_second),
            "rows": [_row(one) for one in statuses if one.schedule == name],
            "kept": kept_pages.card_part(name, schedule, shows_all="all" in request.GET),
            "buttons": [
                _order_button("Back up now", "now", name),
                Button("Change", "admin:backup-change", args=(name,), permission=MAY_CHANGE),
                Button("Remove", "admin:backup-remove", args=(name,), permission=MAY_CHANGE),
            ],
        }
        for name, schedule in sorted(SCHEDULES.read_all().items())
    ]
    label = "Add a schedule" if cards else "Schedule backups"
    add = Button(label, "admin:backup-schedule", permission=MAY_CHANGE)
    context = {"title": "Backups", "cards": cards, "add": add}
    return respond(request, "backup/backups.html", context, live=("schedules",))


@page("backups/schedule/", "backup-schedule")
@page("backups/schedule/<str:name>/", "backup-change")
def schedule_page(request: HttpRequest, name: str = "") -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    form = ScheduleForm(request.POST if request.method == "POST" else None, name=name)
    if form.is_valid():
        fields, author = form.cleaned_data, request.user.get_username()
        try:
            key = scheduling.save(fields["name"], fields, author=author, uses_new_key=False)
        except Rs3gwError as error:
            form.add_error(error.field if isinstance(error, BadPlan) else None, error.message)
        else:
            if key:
                return _show_key(request, key)
            begins = "" if name else " The first backup begins now."
            messages.success(request, f"Saved the schedule.{begins}")
            return redirect("admin:backups")
    context = {
        "title": f"Change the schedule {name}" if name else "Schedule backups",
        "form": form,
        "is_new": not name,
        "is_s3": form["endpoint"].value() or str(form["destination"].value()).startswith("s3:"),
    }
    return respond(request, "backup/schedule.html", context)


def _show_key(request: HttpRequest, key: str) -> HttpResponse:
    context = {
        "title": "Keep the backup key",
        "intro": "Nobody can restore the backups without this key, so keep it away from the nodes "
        "and the backups, such as in a password manager.",
        "values": [("Backup key", key)],
        "then": "start the backups",
    }
    return secret_before_saving(request, {"key": key}, context)


@page("backups/schedule/<str:name>/remove/", "backup-remove")
def remove_page(request: HttpRequest, name: str) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    if request.method == "POST":
        with errors_as_messages(request):
            scheduling.remove(name, author=request.user.get_username())
            messages.success(request, f"Removed the schedule {name}. Its backups stay.")
        return redirect("admin:backups")
    context = {
        "title": f"Remove the schedule {name}?",
        "intro": "The nodes make no more of these backups. Those that exist stay until you delete "
        "them; keep their key for as long.",
        "button": "Remove",
        "is_destructive": True,
        "cancel_page": "admin:backups",
    }
    return respond(request, "console/form.html", context)


@page("backups/now/", "backup-now")
@require_POST
def back_up_now(request: HttpRequest) -> HttpResponse:
    return _order(request, "The backup{} begins in a few seconds.", is_stop=False)


@page("backups/stop/", "backup-stop")
@require_POST
def stop(request: HttpRequest) -> HttpResponse:
    return _order(request, "The backup{} stops. The next one comes as scheduled.", is_stop=True)


def _order(request: HttpRequest, success: str, *, is_stop: bool) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    name, _, node = request.POST.get("backup", "").partition("/")
    with errors_as_messages(request):
        scheduling.order(is_stop=is_stop, name=name, node=node)
        messages.success(request, success.format(f" of {node}" if node else ""))
    return redirect_back(request, "admin:backups")
