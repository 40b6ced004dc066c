"""Named policies and groups of users; every node of the region gets them.

Each is one register. A user's own register names its groups and attached policies.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from replication.core.register_sharing import Comparison, Sharing
from replication.log import registers
from replication.log.writes.register_writes import change_register, write_register
from replication.regions.core.shares import Share
from rs3gw.common import cache
from rs3gw.s3.accounts import account_registers, users
from rs3gw.s3.accounts.account_registers import GroupValue, PolicyValue, as_revoked
from rs3gw.s3.accounts.core import checks, iam_records
from rs3gw.s3.models import S3Group, S3Policy, S3User

POLICY_SCOPE, GROUP_SCOPE = account_registers.POLICIES.scope, account_registers.GROUPS.scope


def put_policy(name: str, document: str, *, author: str = "") -> S3Policy:
    """Create or replace a named policy.

    Raises:
        UserError: The name cannot be used.
        S3Error: MalformedPolicy.
    """
    if account := iam_records.owner_of(name):
        raise users.UserError(f"This policy belongs to {account}. Change it through IAM.")
    users.raise_if_problem(checks.policy_name_problem(name))
    stored = S3Policy.objects.filter(name=name).values_list("document", flat=True).first()
    checks.check_user_policy(document, stored=stored or "")
    if former := POLICIES.read(name):
        value: PolicyValue = {**former, "document": document}
        change_register(POLICIES, name, former, value, author=author)
    else:
        write_register(POLICIES, name, PolicyValue(document=document), author=author)
    return S3Policy.objects.get(name=name)


def delete_policy(name: str, *, author: str = "") -> None:
    """Delete a policy that is attached to no user or group."""
    with users.change_lock():
        if holders := policy_attachments(name):
            first = users.abbreviate_names(holders)
            raise users.UserConflict(f"Detach the policy {name} from {first} first.")
        write_register(POLICIES, name, None, author=author)


def put_group(
    name: str,
    *,
    attached_policies: Iterable[str] | None = None,
    members: Iterable[str] | None = None,
    is_enabled: bool | None = None,
    author: str = "",
) -> S3Group:
    """Create or change a group; None leaves a value as it is.

    Raises:
        UserError: The name cannot be used, or a policy or member does not exist.
    """
    users.raise_if_problem(checks.group_name_problem(name))
    account = iam_records.owner_of(name)
    if account and GROUPS.read(name) is None:
        raise users.UserError("Names of this form are for groups of IAM. Choose another.")
    wanted = set(members or ())
    changed = set() if members is None else wanted ^ set(members_by_group().get(name, ()))
    joining_or_leaving = [users.get_user(user_id) for user_id in sorted(changed)]
    for user in joining_or_leaving:
        users.reject_account_user(user)
        if account:
            users.require_existing_names(S3Group, [name], user.account_id)
    with users.change_lock():
        former = GROUPS.read(name)
        value = former.copy() if former else _new_group(name)
        if attached_policies is not None:
            value["attached_policies"] = users.require_existing_names(
                S3Policy, attached_policies, account
            )
        if is_enabled is not None and is_enabled != value["is_enabled"]:
            value = {**value, "is_enabled": True} if is_enabled else as_revoked(value)
        if former:
            change_register(GROUPS, name, former, value, author=author)
        else:
            write_register(GROUPS, name, value, author=author)
    for user in joining_or_leaving:
        set_group_membership(name, user, is_member=user.user_id in wanted, author=author)
    return S3Group.objects.get(name=name)


def _new_group(name: str) -> GroupValue:
    revoked = account_registers.earlier_count(GROUPS, name, "revoked")
    return {"attached_policies": [], "is_enabled": True, "revoked": revoked}


def delete_group(name: str, *, author: str = "") -> None:
    """Delete a group that has no members."""
    with users.change_lock():
        if members := members_by_group().get(name):
            first = users.abbreviate_names(members)
            raise users.UserConflict(f"Remove the members of the group {name} first: {first}.")
        write_register(GROUPS, name, None, author=author)


def set_group_membership(group: str, user: S3User, *, is_member: bool, author: str = "") -> None:
    """Add a user to a group, or remove it."""
    _update_name_list(user, S3Group, group, is_listed=is_member, author=author)


def set_policy_attachment(
    policy: str, holder: S3User | S3Group, *, is_attached: bool, author: str = ""
) -> None:
    """Attach a policy to a user or group, or detach it."""
    _update_name_list(holder, S3Policy, policy, is_listed=is_attached, author=author)


def _update_name_list(
    holder: S3User | S3Group,
    model: type[S3Policy | S3Group],
    name: str,
    *,
    is_listed: bool,
    author: str,
) -> None:
    """Add or remove one name in a list, without losing concurrent changes."""
    kind: registers.Kind[Any] = GROUPS
    field = "groups" if model is S3Group else "attached_policies"
    if isinstance(holder, S3User):
        users.reject_account_user(holder)
        kind = users.USERS
    with users.change_lock():
        value = kind.read(str(holder))
        if value is None:
            raise users.UserConflict(f"{holder} was deleted meanwhile.")
        others = sorted(set(value.get(field, ())) - {name})
        account = users.account_id_of(value) or iam_records.owner_of(str(holder))
        names = (
            users.require_existing_names(model, [*others, name], account) if is_listed else others
        )
        change_register(kind, str(holder), value, {**value, field: names}, author=author)


def names_of_admins(model: type[S3Policy | S3Group]) -> set[str]:
    """Return the policies or groups that belong to no account."""
    names = model.objects.values_list("name", flat=True)
    return {name for name in names if not iam_records.owner_of(name)}


def inline_policies_of(group: str) -> dict[str, str]:
    value = GROUPS.read(group) if iam_records.owner_of(group) else None
    return value.get("policies", {}) if value else {}


def members_by_group() -> dict[str, list[str]]:
    members: dict[str, list[str]] = {}
    for user_id, groups in S3User.objects.values_list("user_id", "groups"):
        for name in groups:
            members.setdefault(name, []).append(user_id)
    return members


def policy_attachments(policy: str) -> list[str]:
    """Return the groups and users that have a policy attached, such as `group editors`."""
    rows = {
        "group": S3Group.objects.values_list("name", "attached_policies"),
        "user": S3User.objects.values_list("user_id", "attached_policies"),
    }
    return [f"{kind} {name}" for kind in rows for name, names in rows[kind] if policy in names]


def _apply_policy(name: str, value: PolicyValue | None) -> None:
    if value is None:
        S3Policy.objects.filter(name=name).delete()
    else:
        S3Policy.objects.update_or_create(name=name, defaults={"document": value["document"]})
    cache.invalidate()


def _apply_group(name: str, value: GroupValue | None) -> None:
    if value is None:
        S3Group.objects.filter(name=name).delete()
    else:
        attached = value.get("attached_policies", [])
        fields = {"attached_policies": attached, "is_enabled": value["is_enabled"]}
        S3Group.objects.update_or_create(name=name, defaults=fields)
    cache.invalidate()


GROUPS = replace(
    account_registers.GROUPS,
    apply=_apply_group,
    sharing=Sharing(share=Share.USERS, compared_as=Comparison("groups", "Groups")),
)
POLICIES = replace(
    account_registers.POLICIES,
    apply=_apply_policy,
    sharing=Sharing(share=Share.USERS, compared_as=Comparison("policies", "Policies")),
)
