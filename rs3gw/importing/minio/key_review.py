"""Finds the access keys and public buckets to which rs3gw 0.5.0 may have given too many rights.

A *takeover* imports the users, access keys and buckets from the drives of a stopped MinIO. MinIO
can lock clients out by means that rs3gw lacks, such as an authorization plugin. A takeover must
import the affected keys turned off, but release 0.5.0 imported them turned on.

So each start of a node on MinIO's drives calls `run`, the *review*. It reads MinIO's settings
again, and looks for three kinds of `Restriction`, that is, of reasons to doubt a client's rights:

- A setting of MinIO may have locked clients out (`access_rules.find_restrictions`).
- MinIO did not accept the root key that was imported (`_overridden_root_key_restriction`).
- The server was Silo, a fork of MinIO, and granted fewer rights (`_rights_that_silo_withheld`).

The review stores a `Record` for each key or public bucket that a restriction affects. It turns
nothing off, because clients may depend on the keys by now. An operator later decides whether to
turn them off or keep them (`key_decisions`).

"Here" means in rs3gw, as opposed to in MinIO.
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

# The label of the access key that a new node creates at its first start. In a takeover, that key is
# made from the name and password of MinIO's root user.
FIRST_KEY = "first"
_ROOT_USER_VARIABLE, _ROOT_PASSWORD_VARIABLE = minio_drives.ROOT_KEY_VARIABLES
# A node that was made by `rs3gw setup` has only those of MinIO's environment variables that the
# setup has copied, so the review may miss a restriction. "That release" is 0.5.0.
_MISSING_VARIABLES_WARNING = (
    "The setup of that release kept only some of MinIO's variables. Look in MinIO's file of "
    "variables, usually /etc/default/minio, for MINIO_API_ROOT_ACCESS, MINIO_POLICY_PLUGIN_URL and "
    "MINIO_IDENTITY_LDAP_SERVER_ADDR. If one is there, add it with `rs3gw setup --set`."
)


def has_taken_over() -> bool:
    """Return whether this node has imported anything from MinIO's drives before."""
    # Any of three signs is enough: a job that imports a bucket, a report, or an imported key. The
    # catalog (the result of a scan of the drives) gets its `report` once MinIO's buckets and users
    # are imported. `AUTHOR` is stored as the author of everything that a takeover creates.
    catalog = minio_catalog.state()
    if takeover_status.jobs() or (catalog and catalog.report):
        return True
    return any(key.get("made_by") == AUTHOR for key in access_keys.KEYS.read_all().values())


def run(say: Callable[[str], None]) -> None:
    """Record and log the imported keys and public buckets that MinIO may have restricted.

    Besides the records of keys and buckets, one status record (`WHOLE_REVIEW`) describes the review
    itself. Its `reason` lists the *gaps*, the parts of MinIO's settings that could not be read. The
    status decides whether the review runs:

    - No status is stored: the review runs if this node has taken over MinIO's drives.
    - The status has gaps: the review runs again, because the settings may be readable now.
    - The status has no gaps: nothing is left to do. A complete review stores such a status, and so
      does a takeover that has applied the restrictions itself.

    Args:
        say: Receives each line for the log.
    """
    stored_records = key_records.read_all()
    previous_status = stored_records.get(WHOLE_REVIEW)
    is_due = has_taken_over() if previous_status is None else bool(previous_status.reason)
    if not is_due:
        return
    config, contents, gaps = _read_minio_settings()
    # Despite gaps, the keys are judged by the settings that could be read. A repeated review only
    # adds records, so a stored record, which may have an operator's decision, is never replaced.
    new_records = {
        name: record
        for name, record in _find_doubtful_keys_and_buckets(config, contents)
        if name not in stored_records
    }
    # A record's `Name` is a pair: the subject (key or bucket), and the key's ID or bucket's name.
    for (subject, name), record in new_records.items():
        say(
            f"{subject} {name} (open to clients): {record.reason} To turn it off, run "
            "`rs3gw takeover turn-off-keys`."
        )
    status = replace(previous_status or Record(), reason=" ".join(gaps))
    # `decided_by` is set once an operator has accepted the risk of the gaps. That ends the warning.
    if gaps and not status.decided_by:
        say(f"It is unknown whether MinIO had locked out keys that work here. {status.reason}")
    # `save` keeps the order. The status comes last, so that an interrupted review is repeated.
    if status != previous_status:
        new_records[WHOLE_REVIEW] = status
    key_records.save(new_records, author=AUTHOR)


def _read_minio_settings() -> tuple[ServerConfig, Contents, list[str]]:
    """Read as much of MinIO's settings as possible.

    Returns:
        The server configuration, the users and bucket settings, and a sentence for each gap (a part
        that could not be read).
    """
    # If the drives cannot be read, only the environment's variables are known, and the `Iam`
    # (MinIO's users, groups, policies and keys) stays empty.
    config = ServerConfig(variables=minio_variables.current(), sections={})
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
    # `rs3gw server`, which runs in place of MinIO and with all its variables, sets `ARE_COMPLETE`.
    if minio_variables.ARE_COMPLETE not in os.environ:
        gaps.append(_MISSING_VARIABLES_WARNING)
    return config, Contents(buckets=buckets, sizes={}, iam=iam), gaps


def _find_doubtful_keys_and_buckets(
    config: ServerConfig, contents: Contents
) -> Iterator[tuple[Name, Record]]:
    """Yield a record for each enabled key and public bucket that MinIO may have restricted."""
    restrictions = access_rules.find_restrictions(config, contents)
    if services.is_silo(config, contents):
        restrictions += _rights_that_silo_withheld(contents.iam)
    root_user = minio_drives.variable(_ROOT_USER_VARIABLE)
    # A key is reported with the first restriction that affects it. The overridden root key goes
    # first, because MinIO is known to have refused it (`is_certain`).
    restrictions = [*_overridden_root_key_restriction(root_user), *restrictions]
    keys = _imported_keys(root_user, contents.iam)
    # This leaves out the keys that are turned off already.
    restriction_by_key_id = access_rules.restricted_keys(
        restrictions, keys, contents.iam, root_user
    )
    for key_id, cause in restriction_by_key_id.items():
        yield (Subject.KEY, key_id), Record(reason=cause.reason, is_certain=cause.is_certain)
    for bucket in selectors.list_buckets(ROOT):
        # A bucket is public through its policy. Report the bucket only if that policy is still the
        # one that the takeover has set, and a restriction affects anonymous requests to the bucket.
        policy_write = registers.settings_of(bucket).last_write("policy")
        has_imported_policy = (
            policy_write and not policy_write.is_deleted and policy_write.author == AUTHOR
        )
        restriction = access_rules.restriction_of_anonymous(restrictions, bucket.name)
        if restriction and has_imported_policy:
            yield (Subject.BUCKET, bucket.name), Record(reason=restriction.reason)


def _imported_keys(root_user: str, iam: Iam) -> dict[str, Key]:
    """Return the access keys that were imported from MinIO, by their IDs and without secrets.

    Restrictions name users as MinIO did. So a key of rs3gw's root account (`ROOT`) is returned with
    the name of MinIO's root user (`root_user`).
    """
    # The ID of a root key is the root user's name. The key may also have been made from the name in
    # `REPLACED_ROOT_USER`: a root user in MinIO's environment that a configuration file overrode.
    root_key_ids = {root_user, os.environ.get(minio_variables.REPLACED_ROOT_USER)}
    imported = {}
    for key_id, key in access_keys.KEYS.read_all().items():
        # The root key is recognised by its ID and its label, which is the field "name".
        is_minio_root_key = key_id in root_key_ids and key["name"] == FIRST_KEY
        if key.get("made_by") == AUTHOR or is_minio_root_key:
            user = root_user if key["owner"] == ROOT else key["owner"]
            # Without a policy of its own, a key has all rights of its user.
            policy = iam.keys[key_id].policy if key_id in iam.keys else None
            imported[key_id] = Key(user, secret="", is_enabled=key["is_enabled"], policy=policy)
    return imported


def _overridden_root_key_restriction(root_user: str) -> Iterator[Restriction]:
    """Yield a restriction for a root key that exists here although MinIO did not accept it.

    The file that `MINIO_CONFIG_ENV_FILE` names overrides MinIO's environment. Suppose that the
    environment has the root user "minioadmin", and the file has "alice". MinIO accepted only
    "alice", so a key "minioadmin" that was imported from the environment must not work here.

    Args:
        root_user: The root user that MinIO accepted: "alice" in the example.
    """
    # When the node applies the file at its start, it saves the environment's root user (in the
    # example, "minioadmin") in this variable.
    overridden_user = os.environ.get(minio_variables.REPLACED_ROOT_USER, "")
    key = access_keys.find_key(overridden_user)
    if key is None:
        # There was no override, or no key here has the name of the overridden user.
        return
    root_password = minio_drives.variable(_ROOT_PASSWORD_VARIABLE)
    # The key is harmless if its name and secret are the ones that MinIO accepted.
    if (overridden_user, access_keys.decrypt_secret(key)) != (root_user, root_password):
        reason = (
            f"MinIO refused this key, because {minio_variables.CONFIG_FILE} named another root "
            "user or password. If that root key is missing here, create it under Access keys."
        )
        yield Restriction(Scope.KEY, overridden_user, reason, is_certain=True)


def _rights_that_silo_withheld(iam: Iam) -> Iterator[Restriction]:
    """Yield a restriction for each policy, user and key with more rights here than in Silo."""
    for name, document in iam.policies.items():
        if _allows_less_in_silo(document):
            yield Restriction(Scope.POLICY, name, f"The policy {name} allowed less in Silo.")
    for name, key in iam.keys.items():
        if key.policy is not None and _allows_less_in_silo(key.policy):
            yield Restriction(Scope.KEY, name, f"The policy of {name} allowed less in Silo.")
    # If a name was deleted and used again, Silo ignores the memberships and policies from before
    # the deletion. `iam` leaves those out, but the user here may have been imported with them.
    for name, user in iam.users.items():
        user_here = users.USERS.read(name)
        if user_here is None:
            continue
        grants_here = [*user_here.get("groups", ()), *user_here.get("attached_policies", ())]
        grants_in_silo = {*user.groups, *user.policies}
        # The takeover may have put a prefix before the name of a group or a policy.
        has_extra_grant = any(
            grant not in grants_in_silo
            and grant.removeprefix(services.TAKEOVER_PREFIX) not in grants_in_silo
            for grant in grants_here
        )
        if has_extra_grant:
            reason = f"The user {name} has groups or policies here that it did not have in Silo."
            yield Restriction(Scope.USER, name, reason)


def _allows_less_in_silo(document: object) -> bool:
    """Return whether Silo's stricter rules change the result of converting a policy."""
    # A policy that cannot be converted was not imported.
    with suppress(Rs3gwError):
        as_in_silo = policy_conversion.convert(document, notes=[], is_silo=True)
        return as_in_silo != policy_conversion.convert(document, notes=[])
    return False
