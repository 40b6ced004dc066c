"""Named policies and groups of S3 users."""

import json

from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, check_policy, compact_json, sorted_names
from rs3gw.s3.accounts import groups_and_policies, users
from rs3gw.s3.accounts.core import checks, iam_records
from rs3gw.s3.models import S3Group, S3Policy


def _check_policy(name: str, fields: Fields) -> Fields:
    users.raise_if_problem(checks.policy_name_problem(name))
    check_policy(fields["policy"], "policy")
    return fields


def _save_policy(change: Change, author: str) -> None:
    groups_and_policies.put_policy(change.name, compact_json(change.after["policy"]), author=author)


def _check_group(name: str, fields: Fields) -> Fields:
    users.raise_if_problem(checks.group_name_problem(name))
    return {**fields, **sorted_names(fields, "attached_policies")}


def _save_group(change: Change, author: str) -> None:
    groups_and_policies.put_group(change.name, **change.new_values(), author=author)


POLICIES = Section(
    kind=SectionSchema(
        section="policies", noun="policy", defaults={"policy": {}}, check=_check_policy
    ),
    permission="s3.change_s3policy",
    read=lambda: {
        row.name: {"policy": json.loads(row.document)}
        for row in S3Policy.objects.all()
        if not iam_records.owner_of(row.name)
    },
    save=_save_policy,
    remove=lambda name, author: groups_and_policies.delete_policy(name, author=author),
)
GROUPS = Section(
    kind=SectionSchema(
        section="groups",
        noun="group",
        defaults={"attached_policies": [], "is_enabled": True},
        refers={"attached_policies": "policies"},
        check=_check_group,
    ),
    permission="s3.change_s3group",
    read=lambda: {
        row.name: {"attached_policies": row.attached_policies, "is_enabled": row.is_enabled}
        for row in S3Group.objects.all()
        if not iam_records.owner_of(row.name)
    },
    save=_save_group,
    remove=lambda name, author: groups_and_policies.delete_group(name, author=author),
)
