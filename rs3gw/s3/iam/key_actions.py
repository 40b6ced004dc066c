"""The access keys of users. Those of the account itself are only for the account's own key."""

from rs3gw.common import clock
from rs3gw.s3.accounts import access_keys, cached_users
from rs3gw.s3.core import xml
from rs3gw.s3.iam.core.query_protocol import IamError, check_limit, list_xml
from rs3gw.s3.iam.iam_calls import PAGED, Action, Call, date_text, no_such
from rs3gw.s3.models import AccessKey
from rs3gw.s3.simulated_callers import NO_KEY

USER_KEYS_MAX = 10
ACCOUNT_KEYS_MAX = 100


def _owner(call: Call) -> tuple[str, str | None]:
    """Return the ID and the name of the named user, or else of the caller."""
    is_named = call.parameters.get("UserName")
    if user := call.get("user") if is_named else call.user_with_id(call.caller.user_id):
        return user.entity_id, user.name
    if not call.is_by_account:
        raise IamError("AccessDenied", "Give a UserName. Personal keys are managed in the admin.")
    return call.account, None


def _requested_key(call: Call) -> AccessKey:
    owner, _ = _owner(call)
    key = access_keys.find_key(call.parameters["AccessKeyId"])
    if key is None or key.owner != owner:
        raise no_such("access key", call.parameters["AccessKeyId"])
    return key


def _require_lasting_caller(call: Call) -> None:
    if call.caller.access_key_id == NO_KEY:
        # An owner in the admin.
        return
    key = cached_users.find_key(call.caller.access_key_id)
    if key is None or key.ends_at:
        message = "A key that expires cannot create or activate others. Use a key without an end."
        raise IamError("AccessDenied", message)


def _key_xml(key: AccessKey, user_name: str | None) -> str:
    return xml.tags(
        UserName=user_name,
        AccessKeyId=key.access_key_id,
        Status="Active" if key.is_enabled and not key.has_ended(clock.utcnow()) else "Inactive",
        CreateDate=date_text(clock.to_ms(key.created_at)),
    )


def _create(call: Call) -> str:
    owner, name = _owner(call)
    _require_lasting_caller(call)
    keys_max = USER_KEYS_MAX if name else ACCOUNT_KEYS_MAX
    check_limit(AccessKey.objects.filter(owner=owner).count() + 1, keys_max, "access keys")
    key, secret = access_keys.create_access_key(
        name="Made through IAM", owner=owner, is_from_iam=True, author=call.author
    )
    return xml.element("AccessKey", _key_xml(key, name), xml.tag("SecretAccessKey", secret))


def _list(call: Call) -> str:
    owner, name = _owner(call)
    keys, ending = call.parameters.page(AccessKey.objects.filter(owner=owner), str)
    return list_xml("AccessKeyMetadata", (_key_xml(key, name) for key in keys)) + ending


def _update(call: Call) -> None:
    key = _requested_key(call)
    if call.parameters["Status"] == "Inactive":
        access_keys.disable_for_account(key, author=call.author)
    elif key.has_ended(clock.utcnow()):
        raise IamError("InvalidInput", f"{key} has expired. Create a new key.")
    elif access_keys.is_disabled_by_admin(key):
        raise IamError("AccessDenied", f"An admin has disabled {key}. Ask an admin to enable it.")
    elif not key.is_enabled:
        _require_lasting_caller(call)
        access_keys.enable_access_key(key, author=call.author)


def _delete(call: Call) -> None:
    access_keys.delete_access_key(_requested_key(call), author=call.author)


def _last_use(call: Call) -> str:
    key = access_keys.find_key(call.parameters["AccessKeyId"])
    user = call.user_with_id(key.owner) if key else None
    if key is None or not (user or (call.is_by_account and key.owner == call.account)):
        raise no_such("access key", call.parameters["AccessKeyId"])
    date = key.last_used_at and date_text(clock.to_ms(key.last_used_at))
    use = xml.tags(LastUsedDate=date, ServiceName="s3" if date else "N/A", Region="N/A")
    return xml.tags(UserName=user and user.name) + xml.element("AccessKeyLastUsed", use)


ACTIONS = {
    "CreateAccessKey": Action(_create, "user", "UserName"),
    "ListAccessKeys": Action(_list, "user", f"UserName {PAGED}"),
    "UpdateAccessKey": Action(_update, "user", "UserName AccessKeyId Status"),
    "DeleteAccessKey": Action(_delete, "user", "UserName AccessKeyId"),
    "GetAccessKeyLastUsed": Action(_last_use, "user", "AccessKeyId"),
}
