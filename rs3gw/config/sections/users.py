"""Accounts, their users and inline policies. What came through IAM is left as it is."""

import json
from typing import Any

from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import Section, check_policy, compact_json, sorted_names
from rs3gw.s3.accounts import users
from rs3gw.s3.accounts.core import checks, iam_records
from rs3gw.s3.accounts.core.member_users import USER_ID_PATTERN
from rs3gw.s3.models import S3User
from rs3gw.storage.core.quotas import NO_QUOTA, quota_of

_LISTS: Fields = {"attached_policies": [], "groups": []}
_DEFAULTS: Fields = {
    "account_id": "",
    "display_name": "",
    "email": "",
    "is_enabled": True,
    "policies": {},
    **_LISTS,
    **NO_QUOTA,
}


def _validate_fields(name: str, fields: Fields) -> Fields:
    email = fields["email"].lower()
    problem = (
        checks.user_id_problem(name)
        or checks.user_id_problem(fields["account_id"])
        or checks.display_name_problem(fields["display_name"])
        or checks.email_problem(email)
    )
    if problem:
        raise ValueError(problem)
    if quota_of(fields).to_text() and fields["account_id"] != name:
        raise ValueError(f"only accounts have a quota; set it on {fields['account_id']}")
    for policy_name, policy in fields["policies"].items():
        _check_policy(policy_name, policy)
    if len(fields["policies"]) > checks.POLICIES_MAX:
        raise ValueError(f"it has more than {checks.POLICIES_MAX} policies")
    if fields["account_id"] == name and any(fields[each] for each in _LISTS):
        raise ValueError("an account has no groups or attached policies; set its account_id")
    return {**fields, "email": email, **sorted_names(fields, *_LISTS)}


def _check_policy(name: Any, policy: Any) -> None:
    problem = checks.policy_name_problem(str(name))
    if problem or not isinstance(policy, dict):
        raise ValueError(problem or f"the policy {name} must be an object with a Statement")
    check_policy(policy, "policies", name)


def _read() -> dict[str, Fields]:
    # The account root has no row until it is used.
    objects: dict[str, Fields] = {checks.ROOT: USERS.kind.defaults_of(checks.ROOT)}
    stored = users.USERS.read_all()
    for user in S3User.objects.exclude(user_id__regex=USER_ID_PATTERN):
        if iam_records.is_iam_user(user.user_id):
            continue
        from_iam = iam_records.inline_names(stored.get(user.user_id))
        objects[user.user_id] = {
            "account_id": user.account_id or user.user_id,
            "display_name": user.display_name or user.user_id,
            "email": user.email,
            "is_enabled": user.is_enabled,
            **{name: getattr(user, name) or 0 for name in NO_QUOTA},
            **{
                name: [one for one in getattr(user, name) if not iam_records.is_of_iam(one)]
                for name in _LISTS
            },
            "policies": {
                name: json.loads(text)
                for name, text in user.policies.items()
                if name not in from_iam
            },
        }
    return objects


def _save(change: Change, author: str) -> None:
    wanted = change.new_values()
    if change.action == Action.CREATE:
        user = users.create_user(
            user_id=change.name,
            display_name=change.after["display_name"],
            email=change.after["email"],
            account_id=change.after["account_id"],
            author=author,
        )
        plain_fields = wanted.keys() & {"is_enabled", *_LISTS}
    else:
        user = users.get_user(change.name)
        plain_fields = wanted.keys() & {"display_name", "email", "is_enabled", *_LISTS}
    if plain_fields:
        values = {name: wanted[name] for name in plain_fields}
        for name in plain_fields & _LISTS.keys():
            values[name] = [*values[name], *filter(iam_records.is_of_iam, getattr(user, name))]
        user = users.update_user(user, **values, author=author)
    if wanted.keys() & NO_QUOTA:
        user = users.update_user(user, quota=quota_of(change.after), author=author)
    before, after = change.before.get("policies", {}), change.after["policies"]
    for name in before.keys() - after.keys():
        users.delete_user_policy(user, name, author=author)
    for name, policy in after.items():
        if before.get(name) != policy:
            users.put_user_policy(user, name, compact_json(policy), author=author)


USERS: Section = Section(
    kind=SectionSchema(
        section="users",
        noun="user",
        defaults=_DEFAULTS,
        kept=frozenset(NO_QUOTA),
        default_to_name=frozenset({"account_id", "display_name"}),
        fixed=frozenset({"account_id"}),
        refers={"account_id": "users", "attached_policies": "policies", "groups": "groups"},
        permanent=frozenset({checks.ROOT}),
        check=_validate_fields,
    ),
    permission="s3.change_s3user",
    read=_read,
    save=_save,
    remove=lambda name, author: users.delete_user(users.get_user(name), author=author),
)
