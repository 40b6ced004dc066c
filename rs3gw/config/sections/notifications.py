"""Targets of bucket notifications. Their secrets are never exported."""

from rs3gw.config.core.document import Kind
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import SECRET, Section
from rs3gw.notifications import targets
from rs3gw.notifications.core.targets import DEFAULTS, checked, needs_secret
from rs3gw.notifications.models import NotificationTarget


def _save(change: Change, author: str) -> None:
    targets.save(change.name, {**change.after, "secret": change.secret}, author=author)


NOTIFICATION_TARGETS = Section(
    kind=Kind(
        section="notification_targets",
        noun="notification target",
        defaults={**DEFAULTS, SECRET: ""},
        create_only=frozenset({SECRET}),
        is_removed_last=True,
        check=checked,
    ),
    right="notifications.change_notificationtarget",
    read=lambda: {target.name: target.to_fields() for target in NotificationTarget.objects.all()},
    save=_save,
    remove=lambda name, author: targets.delete(name, author=author),
    needs_secret=needs_secret,
)
