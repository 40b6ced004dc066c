"""Finds the access keys and public buckets to which rs3gw 0.5.0 may have given too many rights.

A "takeover" imports the users, access keys and objects on the drives of a stopped MinIO. MinIO can
lock clients out through settings that rs3gw cannot reproduce; each such case is a `Restriction`.
Today's takeover imports the affected keys turned off, but release 0.5.0 imported them turned on. It
also ignored that Silo, a fork of MinIO, allows less than MinIO for the same policy.

So each start of a node on MinIO's drives calls `run`, the *review*. It reads MinIO's settings
again, applies today's rules (`access_rules`), and stores a `Record` for each doubtful key or public
bucket. It turns nothing off, because clients may depend on the keys by now. `key_decisions` does
that when a person asks.

Three imported names recur. `AUTHOR` is stored as the author of everything that a takeover creates.
`Iam` holds MinIO's users, groups, policies and keys. `ROOT` is the root account of rs3gw, whereas
`root_user` is the name of MinIO's root user. "Here" means in rs3gw, as opposed to in MinIO.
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
# The message for a node that has only those of MinIO's environment variables that `rs3gw setup`
# has copied. "That release" is 0.5.0.
_ONLY_SOME_VARIABLES = (
    "The setup of that release kept only some of MinIO's variables. Look in MinIO's file of "
    "variables, usually /etc/default/minio, for MINIO_API_ROOT_ACCESS, MINIO_POLICY_PLUGIN_URL and "
    "MINIO_IDENTITY_LDAP_SERVER_ADDR. If one is there, add it with `rs3gw setup --set`."
)


def has_taken_over() -> bool:
    """Return whether this node has imported anything from MinIO's drives before."""
    # Any of three signs is enough: a job that imports a bucket, a report, or an imported key. The
    # catalog (the result of a scan of the drives) gets its `report` once MinIO's buckets and users
    # are imported.
    catalog = minio_catalog.state()
    if takeover_status.jobs() or (catalog and catalog.report):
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
    stored_records = key_records.read_all()
    # The record `WHOLE_REVIEW` stands for the review itself. Its `reason` lists the *gaps*: the
    # parts of MinIO's settings that could not be read. The reason is "" after a complete review,
    # and after a takeover that has applied today's rules itself.
    last_review = stored_records.get(WHOLE_REVIEW)
    is_due = has_taken_over() if last_review is None else bool(last_review.reason)
    if not is_due:
        return
    config, contents, gaps = _read_minio()
    # Despite gaps, the keys are judged by the settings that could be read. A repeated review only
    # adds records, so a stored record, which may have a person's decision, is never overwritten.
    new_records = {
        name: record for name, record in _find(config, contents) if name not in stored_records
    }
    # A record's `Name` is a pair: the subject (key or bucket), and the key's ID or bucket's name.
    for (subject, name), record in new_records.items():
        say(
            f"{subject} {name} (open to clients): {record.reason} To turn it off, run "
            "`rs3gw takeover turn-off-keys`."
        )
    review = replace(last_review or Record(), reason=" ".join(gaps))
    # Stop warning about the gaps once a person has made a decision about them.
    if gaps and not review.decided_by:
        say(f"It is unknown whether MinIO had locked out keys that work here. {review.reason}")
    # `save` keeps the order. `WHOLE_REVIEW` comes last, so that an interrupted review is repeated.
    if review != last_review:
        new_records[WHOLE_REVIEW] = review
    key_records.save(new_records, author=AUTHOR)


def _read_minio() -> tuple[ServerConfig, Contents, list[str]]:
    """Read as much of MinIO's settings as possible.

    Returns:
        The server configuration, the users and bucket settings, and a sentence for each gap (a part
        that could not be read).
    """
    # If the drives cannot be read, these defaults remain, with only the environment's variables.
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
    # This variable is set if the process has all of MinIO's variables, and not only a copied few.
    if minio_variables.ARE_COMPLETE not in os.environ:
        gaps.append(_ONLY_SOME_VARIABLES)
    return config, Contents(buckets=buckets, sizes={}, iam=iam), gaps


def _find(config: ServerConfig, contents: Contents) -> Iterator[tuple[Name, Record]]:
    """Yield a record for each enabled key and public bucket that MinIO may have restricted."""
    restrictions = access_rules.find_restrictions(config, contents)
    if services.is_silo(config, contents):
        restrictions += _rights_that_silo_withheld(contents.iam)
    root_user = minio_drives.variable(_ROOT_USER_VARIABLE)
    # A key is reported with the first restriction that concerns it. The restriction for a replaced
    # root key is certain, so it goes first.
    restrictions = [*_replaced_root_key(root_user), *restrictions]
    keys = _imported_keys(root_user, contents.iam)
    restricted = access_rules.restricted_keys(restrictions, keys, contents.iam, root_user)
    for key_id, cause in restricted.items():
        yield (Subject.KEY, key_id), Record(reason=cause.reason, is_certain=cause.is_certain)
    for bucket in selectors.list_buckets(ROOT):
        # A bucket counts only if its present policy is still the one that the takeover has set.
        policy_write = registers.settings_of(bucket).last_write("policy")
        has_imported_policy = (
            policy_write and not policy_write.is_deleted and policy_write.author == AUTHOR
        )
        restriction = access_rules.restriction_of_anonymous(restrictions, bucket.name)
        if restriction and has_imported_policy:
            yield (Subject.BUCKET, bucket.name), Record(reason=restriction.reason)


def _imported_keys(root_user: str, iam: Iam) -> dict[str, Key]:
    """Return the access keys that were imported from MinIO, by their IDs and without secrets.

    Restrictions name users as MinIO did. So a key that belongs to `ROOT` here is returned with
    `root_user` as its user.
    """
    # The ID of a root key is the root user's name. There can be two such names: the one that MinIO
    # used, and one from the environment that MinIO ignored (see `_replaced_root_key`).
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


def _replaced_root_key(root_user: str) -> Iterator[Restriction]:
    """Yield a restriction for a root key that exists here although MinIO did not accept it.

    MinIO lets the file in `MINIO_CONFIG_ENV_FILE` override the environment's root user and
    password. A root key that was imported from the environment may thus be one that MinIO refused.
    If there was such an override, `REPLACED_ROOT_USER` has the environment's original root user.
    """
    replaced_user = os.environ.get(minio_variables.REPLACED_ROOT_USER, "")
    key = access_keys.find_key(replaced_user)
    if key is None:
        # There was no override, or no key here has the name of the replaced user.
        return
    root_password = minio_drives.variable(_ROOT_PASSWORD_VARIABLE)
    # `root_user` and `root_password` are the values after the override, which MinIO accepted.
    if (replaced_user, access_keys.decrypt_secret(key)) != (root_user, root_password):
        reason = (
            f"MinIO refused this key, because {minio_variables.CONFIG_FILE} named another root "
            "user or password. If that root key is missing here, create it under Access keys."
        )
        yield Restriction(Scope.KEY, replaced_user, reason, is_certain=True)


def _rights_that_silo_withheld(iam: Iam) -> Iterator[Restriction]:
    """Yield a restriction for each policy, user and key with more rights here than in Silo."""
    for name, document in iam.policies.items():
        if _allows_less_in_silo(document):
            yield Restriction(Scope.POLICY, name, f"The policy {name} allowed less in Silo.")
    for name, key in iam.keys.items():
        if key.policy is not None and _allows_less_in_silo(key.policy):
            yield Restriction(Scope.KEY, name, f"The policy of {name} allowed less in Silo.")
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
