"""The kept backups on the page "Backups", and a person's decisions about them."""

from collections.abc import Mapping
from typing import Any

from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect

from rs3gw.backup import restored_schedules, scheduling
from rs3gw.backup.region import backup_sources
from rs3gw.backup.scheduling import MAY_CHANGE
from rs3gw.backup_status import kept_backups, node_backups, other_instances
from rs3gw.backup_status.core import backup_lines
from rs3gw.backup_status.core.backup_health import BackupHealth
from rs3gw.backup_status.core.backup_plans import Schedule
from rs3gw.backup_status.kept_backups import KeptBackup
from rs3gw.common.crypto import named_keys
from rs3gw.common.web.buttons import Button
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.s3.admin.addresses import require_permission

NEWEST_SHOWN = 10
CHIPS = {
    BackupHealth.WHOLE: ("Restorable", "ok"),
    BackupHealth.INCOMPLETE: ("Incomplete", "warn"),
    BackupHealth.DAMAGED: ("Damaged", "bad"),
    BackupHealth.UNREADABLE: ("Unreadable", "bad"),
    BackupHealth.MISSING: ("Missing", "bad"),
    BackupHealth.UNREACHABLE: ("Unreachable", "warn"),
}


def card_part(name: str, schedule: Schedule, *, shows_all: bool) -> dict[str, Any]:
    """Return what the card of a schedule says about its kept backups."""
    kept = [one for one in kept_backups.of_region() if one.schedule == name]
    older = [one for one in kept[NEWEST_SHOWN:] if shows_all or one.needs_attention]
    keys = _unusable_keys()
    rows, buttons = [_row(one, schedule, keys) for one in (*kept[:NEWEST_SHOWN], *older)], []
    if len(rows) < len(kept):
        buttons.append(Button(f"Show all {len(kept):,}", "admin:backups", query="?all"))
    if any(map(_may_be_accepted, kept)):
        buttons.append(Button("Accept the losses", "admin:backup-losses", permission=MAY_CHANGE))
    if other_instances.rivals(schedule) or (
        restored_schedules.is_restored_from_copy(schedule)
        and other_instances.last_backups(schedule)
    ):
        buttons.append(
            Button(
                "Choose an instance", "admin:backup-take-over", args=(name,), permission=MAY_CHANGE
            )
        )
    return {"rows": rows, "buttons": buttons}


def _may_be_accepted(one: KeptBackup) -> bool:
    if one.health is BackupHealth.UNREACHABLE:
        sources = (source for source in node_backups.sources() if one.name in source.backups)
        return all(map(backup_sources.may_be_given_up, sources))
    return one.needs_attention or one.health is BackupHealth.MISSING


def _unusable_keys() -> dict[str, str]:
    """Return the labels of the encryption keys that open nothing here now, by their ARNs."""
    if not named_keys.exist():
        return {}
    from rs3gw.kms.stored_keys import KeyState, all_keys

    failing = named_keys.service().recent_problems()
    return {
        key.value.arn: key.label
        for key in all_keys()
        if key.state is not KeyState.ENABLED or key.label in failing
    }


def _row(one: KeptBackup, schedule: Schedule, unusable_keys: Mapping[str, str]) -> dict[str, Any]:
    origin = []
    if one.instance != other_instances.own_line():
        origin.append(f"by {backup_lines.describe(one.instance)}")
    if one.destination != schedule.destination:
        origin.append(f"in {one.destination}")
    label, tone = CHIPS[one.health]
    keys = [unusable_keys[arn] for arn in one.key_arns or () if arn in unusable_keys]
    if keys and one.health is BackupHealth.WHOLE:
        label, tone = "Needs a key", "warn"
    contents = Button(
        "Contents", "admin:backup-contents", query=f"?backup={one.name}", permission=MAY_CHANGE
    )
    return {
        "backup": one,
        "time": f"{one.made_at:%F %T} UTC",
        "origin": ", ".join(origin),
        "label": label,
        "tone": tone,
        "unusable_keys": keys,
        "button": contents if one.health.can_be_opened else None,
    }


@page("backups/losses/", "backup-losses")
def losses_page(request: HttpRequest) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    if request.method == "POST":
        with errors_as_messages(request):
            backup_sources.accept_losses()
            messages.success(request, "Accepted the losses. Any further one is reported again.")
        return redirect("admin:backups")
    context = {
        "title": "Accept the losses?",
        "intro": "If you have a copy of the lost files, put them back instead. Accepting ends the "
        "alert, and takes missing backups and unreachable former destinations off the list. It "
        "lets the packs expire that only missing backups needed.",
        "effects": [one.summary() for one in filter(_may_be_accepted, kept_backups.of_region())]
        or ["No backup is damaged or missing now."],
        "button": "Accept",
        "cancel_page": "admin:backups",
    }
    return respond(request, "console/form.html", context)


@page("backups/schedule/<str:name>/take-over/", "backup-take-over")
def take_over_page(request: HttpRequest, name: str) -> HttpResponse:
    require_permission(request, MAY_CHANGE)
    if (schedule := node_backups.schedules().get(name)) is None:
        raise Http404("There is no such schedule.")
    if request.method == "POST":
        with errors_as_messages(request):
            scheduling.take_over(name, author=request.user.get_username())
            messages.success(request, "This instance has taken over. A backup begins now.")
        return redirect("admin:backups")
    context = {
        "title": "Which instance is the region?",
        "intro": other_instances.describe(schedule, other_instances.last_backups(schedule)),
        "effects": [
            "If it is this one, stop the other for good, and take over. Its backups stay, and you "
            "can restore objects from them.",
            "If it is the other one, stop the nodes of this one, and take over there.",
        ],
        "button": "Take over",
        "cancel_page": "admin:backups",
    }
    return respond(request, "console/form.html", context)
