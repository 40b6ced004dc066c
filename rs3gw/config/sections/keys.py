"""Access keys. Their secrets are never exported."""

import json
from datetime import UTC, datetime

from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import SECRET, Section, check_fields, check_policy, compact_json
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.accounts.core import checks, iam_records
from rs3gw.s3.accounts.core.member_users import USER_ID_PATTERN
from rs3gw.s3.models import AccessKey


def _validate_fields(name: str, fields: Fields) -> Fields:
    if problem := checks.access_key_id_problem(name):
        raise ValueError(problem)
    check_fields(AccessKey(name=fields["name"]), {"name"})
    if fields["policy"]:
        check_policy(fields["policy"], "policy")
    return {**fields, "ends_at": _format_time(_parse_time(fields["ends_at"]))}


def _parse_time(text: str) -> datetime | None:
    """Parse an ISO 8601 time; return None for ""."""
    if not text:
        return None
    try:
        return datetime.fromisoformat(text).astimezone(UTC)
    except ValueError:
        raise ValueError("ends_at must be a time such as 2027-01-31T12:00:00+00:00") from None


def _format_time(moment: datetime | None) -> str:
    return "" if moment is None else moment.astimezone(UTC).isoformat()


def _read() -> dict[str, Fields]:
    from_iam = {name for name, key in access_keys.KEYS.read_all().items() if key.get("is_from_iam")}
    return {
        key.access_key_id: {
            "owner": key.owner,
            "name": key.name,
            "is_enabled": key.is_enabled,
            "ends_at": _format_time(key.ends_at),
            "policy": json.loads(key.policy or "{}"),
        }
        for key in AccessKey.objects.exclude(owner__regex=USER_ID_PATTERN)
        if key.access_key_id not in from_iam and not iam_records.is_iam_user(key.owner)
    }


def _save(change: Change, author: str) -> None:
    values = change.new_values()
    policy = compact_json(values["policy"]) if values.get("policy") else ""
    if change.action == Action.CREATE:
        key, _ = access_keys.create_access_key(
            name=change.after["name"],
            owner=change.after["owner"],
            access_key_id=change.name,
            secret_key=change.secret,
            policy=policy,
            author=author,
        )
    else:
        key = AccessKey.objects.get(access_key_id=change.name)
        if "policy" in values:
            access_keys.set_access_key_policy(key, policy, author=author)
    if "ends_at" in values:
        access_keys.set_access_key_expiry(key, _parse_time(values["ends_at"]), author=author)
    if values.get("is_enabled"):
        access_keys.enable_access_key(key, author=author)
    elif "is_enabled" in values:
        access_keys.disable_access_key(key, author=author)


def _remove(name: str, author: str) -> None:
    access_keys.delete_access_key(AccessKey.objects.get(access_key_id=name), author=author)


ACCESS_KEYS = Section(
    kind=SectionSchema(
        section="access_keys",
        noun="access key",
        defaults={
            "owner": checks.ROOT,
            "name": "",
            "is_enabled": True,
            "ends_at": "",
            "policy": {},
            SECRET: "",
        },
        kept=frozenset({"ends_at", "policy"}),
        create_only=frozenset({SECRET}),
        fixed=frozenset({"owner", "name"}),
        refers={"owner": "users"},
        check=_validate_fields,
    ),
    permission="s3.change_accesskey",
    read=_read,
    save=_save,
    remove=_remove,
)
