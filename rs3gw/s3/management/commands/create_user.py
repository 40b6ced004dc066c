"""`rs3gw create_user`: create an account or a user of one, and an access key for it."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from django.core.management.base import CommandError, CommandParser

from rs3gw.common import identity
from rs3gw.common.management_command import ReportCommand, add_json_option, read_secret
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.models import AccessKey, S3User

AUTHOR = "create_user"


class Command(ReportCommand):
    """Creates a user and its key unless they exist; the node may be running."""

    help = "Create an S3 account or user with an access key, on every node."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--id", help="canonical id; random by default")
        parser.add_argument("--display-name", help="name to show; the id by default")
        parser.add_argument("--email")
        parser.add_argument("--account", help="create a user of this account")
        parser.add_argument("--access-key", help="access key id; random by default")
        secret = parser.add_mutually_exclusive_group()
        secret.add_argument(
            "--secret-key-file",
            help="file with the secret key; - for standard input; needs --access-key",
        )
        secret.add_argument(
            "--secret-key", help="the secret key itself, which other users of this machine can see"
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        if options["secret_key_file"] is not None:
            options["secret_key"] = read_secret(options["secret_key_file"])
        if options["secret_key"] is not None and options["access_key"] is None:
            raise CommandError("A secret key needs the --access-key that it belongs to.")
        identity.load()
        user, is_new = _ensure_user(options)
        key, secret = _ensure_key(user, options["access_key"], options["secret_key"])
        result = {
            "user_id": user.user_id,
            "account_id": user.account_id,
            "display_name": user.display_name,
            "email": user.email,
            "access_key": key.access_key_id,
            "secret_key": secret,
            "user_created": is_new,
            "key_created": secret is not None,
        }
        self.show(result, _report_lines(result))


def _report_lines(result: dict[str, Any]) -> Iterator[str]:
    existed = "   (existed already)"
    yield f"user        {result['user_id']}{'' if result['user_created'] else existed}"
    if result["account_id"] != result["user_id"]:
        yield f"account     {result['account_id']}"
    yield f"access key  {result['access_key']}{'' if result['key_created'] else existed}"
    if result["key_created"]:
        yield f"secret key  {result['secret_key']}   (shown this once)"


def _ensure_user(options: dict[str, Any]) -> tuple[S3User, bool]:
    """Return the user, and whether it is new."""
    if options["id"] is not None:
        with suppress(users.NoSuchUser):
            user = users.get_user(options["id"])
            _check_matches_options(user, options)
            return user, False
    user = users.create_user(
        user_id=options["id"],
        display_name=options["display_name"] or "",
        email=options["email"] or "",
        account_id=options["account"] or "",
        author=AUTHOR,
    )
    return user, True


def _check_matches_options(user: S3User, options: dict[str, Any]) -> None:
    """Refuse an existing user that differs from the one that was asked for."""
    for option, name, current in (
        ("display_name", "display name", user.display_name),
        ("email", "e-mail address", user.email),
        ("account", "account", user.account_id),
    ):
        wanted = options[option]
        if option == "email" and wanted is not None:
            wanted = wanted.lower()
        if wanted is not None and (wanted or user.user_id) != (current or user.user_id):
            raise users.UserConflict(
                f"The user {user.user_id} already exists, with the {name} {current!r}. "
                "Change it in the admin or by REST, or give another id."
            )


def _ensure_key(
    user: S3User, access_key_id: str | None, secret_key: str | None
) -> tuple[AccessKey, str | None]:
    """Return the user's key, and its secret when it is new."""
    key = AccessKey.objects.filter(access_key_id=access_key_id).first()
    if access_key_id is None or key is None:
        return access_keys.create_access_key(
            owner=user.user_id, access_key_id=access_key_id, secret_key=secret_key, author=AUTHOR
        )
    if key.owner != user.user_id:
        raise users.UserConflict(f"The access key {access_key_id} belongs to another user.")
    if secret_key is not None and secret_key != access_keys.decrypt_secret(key):
        raise users.UserConflict(
            f"The access key {access_key_id} already exists, with another secret."
        )
    return key, None
