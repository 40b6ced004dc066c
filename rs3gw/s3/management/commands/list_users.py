"""`rs3gw list_users`: accounts and their users."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from rs3gw.common.management_command import ReportCommand, table
from rs3gw.s3.models import AccessKey, S3User

COLUMNS = ("USER", "ACCOUNT", "STATE", "KEYS", "NAME", "E-MAIL")


class Command(ReportCommand):
    help = "List S3 accounts and users."

    def handle(self, *args: Any, **options: Any) -> None:
        keys = Counter(AccessKey.objects.order_by().values_list("owner", flat=True))
        rows = [
            {
                "user_id": user.user_id,
                "account_id": user.account_id,
                "display_name": user.display_name,
                "email": user.email,
                "is_enabled": user.is_enabled,
                "policies": sorted(user.policies),
                "access_keys": keys[user.user_id],
            }
            for user in S3User.objects.order_by("account_id", "user_id")
        ]
        self.show(rows, table(COLUMNS, map(_cells, rows)))


def _cells(user: dict[str, Any]) -> Sequence[str]:
    is_account = user["account_id"] == user["user_id"]
    return (
        user["user_id"],
        "account" if is_account else user["account_id"],
        "enabled" if user["is_enabled"] else "disabled",
        str(user["access_keys"]),
        user["display_name"],
        user["email"],
    )
