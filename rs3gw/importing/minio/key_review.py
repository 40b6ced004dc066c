"""Finds the keys that release 0.5.0 has imported from MinIO's drives with too many rights.

A "takeover" imports the users, access keys and objects on the drives of a stopped MinIO. MinIO can
lock keys out by means that rs3gw does not have, and `access_rules` describes each such case as a
`Restriction`. Release 0.5.0 imported keys turned on although MinIO had locked them out, or may
have. It also ignored that Silo, a fork of MinIO, allows less than MinIO for the same policy.

This review applies today's rules to those keys, and to the buckets that the takeover has made
public. It stores a `Record` for each doubtful key or bucket. It turns nothing off, because clients
may depend on the keys by now; `key_decisions` does that when a person asks.

One more record, under the name `WHOLE_REVIEW`, stands for the review itself. Its `reason` says what
could not be read, and is "" once a review was complete. `AUTHOR` is the author's name on all that
the takeover has created. `Iam` is MinIO's users, groups, policies and keys.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from django.conf import settings

from replication.log import registers
from rs3gw.common.environment import minio_drives, minio_variables
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.drives import minio_catalog, takeover_status
from rs3gw.importing.drives.volume import open_volume
from rs3gw.importing.minio import key_records, services
from rs3gw.importing.minio.core import access_rules, policy_conversion
from rs3gw.importing.minio.core.exports import Contents, Iam, Key
from rs3gw.importing.minio.core.restrictions import Restriction, Scope
from rs3gw.importing.minio.core.server_config import ServerConfig
from rs3gw.importing.minio.key_records import AUTHOR, WHOLE_REVIEW, Name, Record, Subject
from rs3gw.importing.minio.volume_settings import StoredSettings
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.storage import selectors

# The name that a new node gives its first key, which is MinIO's root user after a takeover.
FIRST_KEY = "first"
_ROOT_USER_VARIABLE, _ROOT_PASSWORD_VARIABLE = minio_drives.ROOT_KEY
_ONLY_SOME_VARIABLES = (
    "The setup of that release kept only some of MinIO's variables. Look in MinIO's file of "
    "variables, usually /etc/default/minio, for MINIO_API_ROOT_ACCESS, MINIO_POLICY_PLUGIN_URL and "
    "MINIO_IDENTITY_LDAP_SERVER_ADDR. If one is there, add it with `rs3gw setup --set`."
)


def has_taken_over() -> bool:
    """Return whether this node has imported anything from MinIO's drives before."""
    state = minio_catalog.state()
    if takeover_status.jobs() or (state and state.report):
        return True
    return any(key.get("made_by") == AUTHOR for key in access_keys.KEYS.read_all().values())


def run(say: Callable[[str], None]) -> None:
    """Record and log the imported keys and public buckets that MinIO may have restricted.

    The review is skipped if nothing was taken over yet, if the takeover has applied the current
    rules itself, or if an earlier review was complete. A review that could not read all of MinIO's
    settings is repeated at the next call.

    Args:
        say: Receives each line for the log.
    """
    known = key_records.read_all()
    earlier = known.get(WHOLE_REVIEW)
    is_due = has_taken_over() if earlier is None else bool(earlier.reason)
    if not is_due:
        return
    config, contents, gaps = _read_minio()
    new = {name: record for name, record in _find(config, contents) if name not in known}
    for (subject, name), record in new.items():
        say(
            f"{subject} {name} (open to clients): {record.reason} To turn it off, run "
            "`rs3gw takeover turn-off-keys`."
        )
    whole = replace(earlier or Record(), reason=" ".join(gaps))
    # Stop warning about the gaps once a person has made a decision about them.
    if gaps and not whole.decided_by:
        say(f"It is unknown whether MinIO had locked out keys that work here. {whole.reason}")
    # This record is written last, so that an interrupted review is repeated.
    if whole != earlier:
        new[WHOLE_REVIEW] = whole
    key_records.save(new, author=AUTHOR)


def _read_minio() -> tuple[ServerConfig, Contents, list[str]]:
    """Return as much as can be read of MinIO's settings, and a sentence for each missing part."""
    # These values stay if the drives cannot be read: only what the environment says.
    config = ServerConfig(minio_variables.current(), {})
    iam, buckets, gaps = Iam(), {}, []
    try:
        stored = StoredSettings(open_volume(settings.RS3GW_MINIO_DRIVES))
        if stored.has_config():
            config = stored.config()
            iam = stored.iam()
            names = (bucket.name for bucket in selectors.list_buckets(ROOT))
            buckets = {name: stored.bucket_files(name) for name in names}
        else:
            gaps.append("MinIO's settings are no longer on its drives, or the drives are missing.")
    except Rs3gwError as error:
        gaps.append(error.message)
    # This variable is set if the process has all of MinIO's variables, and not only a copied few.
    if minio_variables.ARE_COMPLETE not in os.environ:
        gaps.append(_ONLY_SOME_VARIABLES)
    return config, Contents(buckets, {}, iam), gaps


def _find(config: ServerConfig, contents: Contents) -> Iterator[tuple[Name, Record]]:
    """Yield a record for each enabled key and public bucket that MinIO may have restricted."""
    restrictions = access_rules.find_restrictions(config, contents)
    if services.is_silo(config, contents):
        restrictions += _rights_that_silo_withheld(contents.iam)
    root_user = minio_drives.variable(_ROOT_USER_VARIABLE)
    restrictions = [*_replaced_root_key(root_user), *restrictions]
    keys = _imported_keys(root_user, contents.iam)
    restricted = access_rules.restricted_keys(restrictions, keys, contents.iam, root_user)
    for name, one in restricted.items():
        yield (Subject.KEY, name), Record(reason=one.reason, is_certain=one.is_certain)
    for bucket in selectors.list_buckets(ROOT):
        # A bucket counts only if its present policy is still the one that the takeover has set.
        policy = registers.settings_of(bucket).last_write("policy")
        restriction = access_rules.restriction_of_anonymous(restrictions, bucket.name)
        if restriction and policy and not policy.is_deleted and policy.author == AUTHOR:
            yield (Subject.BUCKET, bucket.name), Record(reason=restriction.reason)


def _imported_keys(root_user: str, iam: Iam) -> dict[str, Key]:
    """Return the access keys that were imported from MinIO, by their IDs and without secrets.

    Each key names its user as MinIO did, so keys of the account `root` belong to `root_user`.
    """
    # The second name is the environment's root user, if MinIO's file of variables has replaced it.
    root_keys = {root_user, os.environ.get(minio_variables.REPLACED_ROOT_USER)}
    found = {}
    for name, key in access_keys.KEYS.read_all().items():
        if key.get("made_by") == AUTHOR or (name in root_keys and key["name"] == FIRST_KEY):
            user = root_user if key["owner"] == ROOT else key["owner"]
            policy = iam.keys[name].policy if name in iam.keys else None
            found[name] = Key(user, "", is_enabled=key["is_enabled"], policy=policy)
    return found


def _replaced_root_key(root_user: str) -> Iterator[Restriction]:
    """Yield a restriction for a root key that exists here although MinIO did not accept it.

    This happens if the key was imported from the environment, while the file in
    `MINIO_CONFIG_ENV_FILE` gave MinIO another root user or password.
    """
    name = os.environ.get(minio_variables.REPLACED_ROOT_USER, "")
    if (key := access_keys.find_key(name)) is None:
        return
    root_password = minio_drives.variable(_ROOT_PASSWORD_VARIABLE)
    if (name, access_keys.decrypt_secret(key)) != (root_user, root_password):
        reason = (
            f"MinIO refused this key, because {minio_variables.CONFIG_FILE} named another root "
            "user or password. If that root key is missing here, create it under Access keys."
        )
        yield Restriction(Scope.KEY, name, reason, is_certain=True)


def _rights_that_silo_withheld(iam: Iam) -> Iterator[Restriction]:
    """Yield a restriction for each policy, user and key with more rights here than in Silo."""
    for name, document in iam.policies.items():
        if _allows_less_in_silo(document):
            yield Restriction(Scope.POLICY, name, f"The policy {name} allowed less in Silo.")
    for name, key in iam.keys.items():
        if key.policy is not None and _allows_less_in_silo(key.policy):
            yield Restriction(Scope.KEY, name, f"The policy of {name} allowed less in Silo.")
    for name, user in iam.users.items():
        if (here := users.USERS.read(name)) is None:
            continue
        granted = [*here.get("groups", ()), *here.get("attached_policies", ())]
        at_silo = {*user.groups, *user.policies}
        # The takeover may have put a prefix before the name of a group or a policy.
        if any(
            {one, one.removeprefix(services.TAKEOVER_PREFIX)}.isdisjoint(at_silo) for one in granted
        ):
            reason = f"The user {name} has groups or policies here that it did not have in Silo."
            yield Restriction(Scope.USER, name, reason)


def _allows_less_in_silo(document: object) -> bool:
    """Return whether Silo's stricter rules change the result of converting a policy."""
    # A policy that cannot be converted was not imported.
    with suppress(Rs3gwError):
        as_in_silo = policy_conversion.convert(document, [], is_silo=True)
        return as_in_silo != policy_conversion.convert(document, [])
    return False
