"""Targets of bucket notifications. Their secrets are never exported."""

from rs3gw.config.core.document import SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import SECRET, TOKEN, Section
from rs3gw.notifications import targets
from rs3gw.notifications.core.target_settings import DEFAULTS, needs_secret, validate_settings
from rs3gw.notifications.models import NotificationTarget


def _save(change: Change, author: str) -> None:
    fields = {**change.after, "secret": change.secret, "token": change.token}
    targets.save(change.name, fields, author=author)


NOTIFICATION_TARGETS = Section(
    kind=SectionSchema(
        section="notification_targets",
        noun="notification target",
        defaults={**DEFAULTS, SECRET: "", TOKEN: ""},
        # A move from MinIO sets it too.
        kept=frozenset({"message_format"}),
        create_only=frozenset({SECRET, TOKEN}),
        is_removed_last=True,
        check=validate_settings,
    ),
    permission="notifications.change_notificationtarget",
    read=lambda: {target.name: target.to_fields() for target in NotificationTarget.objects.all()},
    save=_save,
    remove=lambda name, author: targets.delete(name, author=author),
    needs_secret=needs_secret,
)
