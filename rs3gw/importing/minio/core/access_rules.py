"""Decides which of MinIO's access keys are imported disabled, and which buckets become private.

An import must give nobody more rights than MinIO did. MinIO can lock clients out by means that
rs3gw does not have, such as an authorization plugin or LDAP. Any setting that is *unknown*, because
`known_settings` does not list it, might do so too. The import therefore calls `find_restrictions`,
which returns a `Restriction` for each such cause, with a `Scope` that says which clients it
concerns. `restricted_keys` and `restriction_of_anonymous` then name the keys and buckets affected.

Two more questions are answered from the same inputs: `reasons_to_refuse` says whether rs3gw may
read objects directly from MinIO's drives, and `is_silo` whether the server is a fork of MinIO.

The inputs are MinIO's server configuration (`ServerConfig`), and its `Contents`: the IAM records
(users, groups, policies and keys) and the settings files of each bucket. A "key" is an access key:
a user's own, or one of the user's service accounts.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from rs3gw.importing.minio.core import known_settings
from rs3gw.importing.minio.core.exports import SHAPE_ERRORS, Contents, Iam, Key
from rs3gw.importing.minio.core.known_settings import Treatment
from rs3gw.importing.minio.core.policy_conversion import as_list
from rs3gw.importing.minio.core.restrictions import Restriction, Scope, restrictions_for_unknown
from rs3gw.importing.minio.core.server_config import ServerConfig

# The values with which a MinIO setting is switched off.
_OFF = ("off", "false", "0", "no", "disabled")
_POLICY_VARIABLE = re.compile(r"\$\{[^}]*\}")


@dataclass(frozen=True, slots=True)
class AccessRules:
    """The facts about a MinIO that limit access beyond the text of its policies.

    The import builds this from the results of `find_restrictions` and `is_silo`.

    Attributes:
        restrictions: The reasons to import keys disabled, or public buckets as private.
        is_silo: Whether the source is Silo, a fork of MinIO that allows less for the same policy.
    """

    restrictions: Sequence[Restriction] = ()
    is_silo: bool = False


def find_restrictions(config: ServerConfig | None, contents: Contents) -> list[Restriction]:
    """Return the restrictions in MinIO's configuration, IAM records and bucket settings.

    A restriction's `is_certain` is true if MinIO surely refused the keys, and false if it may have.
    Certain restrictions come first, because `restricted_keys` reports only a key's first match.

    Args:
        config: The server's configuration, or None if MinIO's admin API cannot be read. With None,
            the server's settings cause no restriction, even if MinIO used a plugin or LDAP. The
            import only notes for the operator that it could not read them.
    """
    restrictions = list(_server_restrictions(config)) if config else []
    # These were found when the IAM records were parsed.
    restrictions += contents.iam.restrictions
    for bucket, files in sorted(contents.buckets.items()):
        # This adds nothing if `unknown` is empty. Otherwise it adds one restriction, with a reason
        # such as "The bucket photos has settings that rs3gw does not know, ...".
        restrictions += restrictions_for_unknown(
            Scope.BUCKET,
            name=bucket,
            what=f"The bucket {bucket} has settings",
            unknown=_unknown_bucket_files(files),
        )
    # False sorts before True, so the certain restrictions come first.
    return sorted(restrictions, key=lambda restriction: not restriction.is_certain)


def _server_restrictions(config: ServerConfig) -> Iterator[Restriction]:
    """Yield the restrictions that follow from MinIO's server settings and variables.

    Their `name` is "", because their scopes refer to no particular user, key or bucket.
    `config.get(section, key)` returns a setting's value, or "" if it has none. The environment
    variable `MINIO_SECTION_KEY` takes precedence over the stored setting.
    """
    # Root access is on by default. MinIO treats any value other than `on` as `off`.
    if config.get("api", "root_access") not in ("", "on"):
        reason = "MinIO refused its root user and that user's service accounts (api root_access)."
        yield Restriction(Scope.ROOT, "", reason, is_certain=True)
    for section in ("policy_plugin", "policy_opa", "iam_opa"):
        if config.get(section, "url"):
            reason = (
                f"MinIO let a plugin decide signed requests ({section}). rs3gw asks no plugin, and "
                "the policies alone may allow more."
            )
            # Public buckets are not affected: for an anonymous request, MinIO asks only the
            # bucket's policy.
            yield Restriction(Scope.ALL_KEYS, "", reason)
    is_ldap_off = config.get("identity_ldap", "enable").lower() in _OFF
    if config.get("identity_ldap", "server_addr") and not is_ldap_off:
        reason = "MinIO took its users from LDAP (identity_ldap), and ignored its own users."
        yield Restriction(Scope.ALL_USERS, "", reason)
    if config.get("etcd", "endpoints"):
        reason = "MinIO kept its users and keys in etcd, so those on its drives may be outdated."
        yield Restriction(Scope.ALL_KEYS, "", reason)
    yield from restrictions_for_unknown(
        Scope.EVERYONE, "", "MinIO has settings", _unknown_settings(config)
    )
    yield from restrictions_for_unknown(
        Scope.EVERYONE, "", "MinIO has variables", _unknown_variables(config)
    )


def _unknown_settings(config: ServerConfig) -> Iterator[str]:
    """Yield the names of the unknown server settings that have a value, as "SECTION SETTING".

    Sections that are switched off are skipped.
    """
    for section, values in sorted(config.sections.items()):
        # A section is named `kind` or `kind:id`, such as `notify_webhook:primary`.
        kind, _, _ = section.partition(":")
        if values.get("enable") == "off":
            continue
        for key, value in sorted(values.items()):
            treatment = known_settings.look_up(known_settings.SETTINGS, f"{kind}_{key}")
            if value and treatment is Treatment.UNKNOWN:
                yield f"{section} {key}"


def _unknown_variables(config: ServerConfig) -> Iterator[str]:
    """Yield the names of MinIO's environment variables that are unknown and have a value."""
    for name, value in sorted(config.variables.items()):
        if value and known_settings.look_up_variable(name) is Treatment.UNKNOWN:
            yield name


def _unknown_bucket_files(files: Iterable[str]) -> Iterator[str]:
    """Yield the names of a bucket's settings files that rs3gw does not know."""
    # `BUCKET_FIELDS` lists the known bucket settings, also by the names of their files.
    for name in sorted(files):
        if known_settings.look_up(known_settings.BUCKET_FIELDS, name) is Treatment.UNKNOWN:
            yield name


def reasons_to_refuse(config: ServerConfig, contents: Contents) -> Iterator[str]:
    """Yield a sentence for each setting that forbids a takeover of MinIO's drives.

    In a takeover, rs3gw reads the objects directly from the files of a stopped MinIO. With these
    settings, those files may have other names or bytes than the objects that MinIO has served.
    """
    # Each item is the start of a sentence, and the unknown name that continues it.
    unknown_names = [
        *(("MinIO's setting", name) for name in _unknown_settings(config)),
        *(("The variable", name) for name in _unknown_variables(config)),
        *(
            (f"In the bucket {bucket}, the setting", name)
            for bucket, files in sorted(contents.buckets.items())
            for name in _unknown_bucket_files(files)
        ),
    ]
    for sentence_start, name in unknown_names:
        if known_settings.may_change_objects(name):
            yield (
                f"{sentence_start} {name} is unknown, and may change the names or the bytes of "
                "objects."
            )
    if config.get("cache", "drives") and config.get("cache", "commit") == "writeback":
        yield "With `cache commit=writeback`, the newest objects may be on MinIO's cache drives."


def is_silo(config: ServerConfig | None, contents: Contents) -> bool:
    """Return whether the settings or the users were written by Silo, a fork of MinIO."""
    # Silo has bucket settings files and environment variables that MinIO does not have.
    names = {file_name for files in contents.buckets.values() for file_name in files}
    names.update(config.variables if config else ())
    has_name_of_silo = not names.isdisjoint(known_settings.NAMES_OF_SILO)
    return contents.iam.is_of_silo or has_name_of_silo


def restricted_keys(
    restrictions: Sequence[Restriction], keys: Mapping[str, Key], iam: Iam, root_user: str
) -> dict[str, Restriction]:
    """Return the IDs of the keys that must be imported disabled, each with its first restriction.

    `keys` has MinIO's access keys by their ID, and `root_user` is the name of its administrator.
    Keys that are disabled already are left out.
    """
    restricted: dict[str, Restriction] = {}
    for key_id, key in keys.items():
        for restriction in restrictions:
            if key.is_enabled and _concerns(restriction, key_id, key, iam, root_user):
                restricted[key_id] = restriction
                break
    return restricted


def restriction_of_anonymous(
    restrictions: Iterable[Restriction], bucket: str
) -> Restriction | None:
    """Return the first restriction that forbids anonymous access to a bucket, or None."""
    for restriction in restrictions:
        is_for_this_bucket = restriction.scope is Scope.BUCKET and restriction.name == bucket
        if restriction.scope is Scope.EVERYONE or is_for_this_bucket:
            return restriction
    return None


def _concerns(restriction: Restriction, key_id: str, key: Key, iam: Iam, root_user: str) -> bool:
    """Return whether a restriction applies to the access key `key`, whose ID is `key_id`."""
    # `key.user` is the name of the key's owner. `user` is None if the IAM records lack that name.
    is_of_root = key.user == root_user
    user = iam.users.get(key.user)
    match restriction.scope:
        case Scope.EVERYONE | Scope.ALL_KEYS:
            concerns = True
        case Scope.ROOT:
            concerns = is_of_root
        case Scope.ALL_USERS:
            # This scope leaves out the root user.
            concerns = not is_of_root
        case Scope.USER:
            concerns = key.user == restriction.name
        case Scope.GROUP:
            concerns = user is not None and restriction.name in user.groups
        case Scope.POLICY:
            concerns = restriction.name in iam.policies_of(key.user)
        case Scope.KEY:
            concerns = key_id == restriction.name
        case Scope.BUCKET:
            # A key reaches a bucket if its user does, and the key's own policy, if any, does too.
            bucket = restriction.name
            # A policy name without a document gives None, which counts as reaching the bucket.
            policies = map(iam.policies.get, iam.policies_of(key.user))
            user_may_reach = is_of_root or any(_may_reach(policy, bucket) for policy in policies)
            concerns = user_may_reach and (key.policy is None or _may_reach(key.policy, bucket))
    return concerns


def _may_reach(document: Any, bucket: str) -> bool:
    """Return whether a policy may allow access to a bucket or to its objects.

    The answer errs towards True. `Deny` statements are ignored, and any `Allow` with `NotResource`
    counts. So does a policy that is missing (None), or whose JSON has an unknown shape.
    """
    try:
        for statement in as_list(document.get("Statement")):
            patterns = as_list(statement.get("Resource"))
            matches = any(_may_match(pattern, bucket) for pattern in patterns)
            if statement["Effect"] == "Allow" and (matches or statement.get("NotResource")):
                return True
    except SHAPE_ERRORS:
        return True
    return False


def _may_match(pattern: str, bucket: str) -> bool:
    """Return whether a policy's resource pattern may match a bucket or any of its objects.

    A policy variable such as `${aws:username}` counts as a wildcard.
    """
    # A star also matches slashes, so only the text before the first star can rule a bucket out.
    resource = _POLICY_VARIABLE.sub("*", pattern.removeprefix("arn:aws:s3:::"))
    before_star, star, _ = resource.partition("*")
    bucket_pattern, slash, _ = before_star.partition("/")
    is_star_in_bucket_name = bool(star) and not slash
    if is_star_in_bucket_name:
        bucket_pattern += "*"
    if fnmatchcase(bucket, bucket_pattern):
        return True
    # A `?` may stand for the slash after the bucket's name: `photos?2024` matches `photos/2024`.
    # So also compare `photos/` with as many characters from the start of the pattern.
    bucket_with_slash = f"{bucket}/"
    return fnmatchcase(bucket_with_slash, bucket_pattern[: len(bucket_with_slash)])
