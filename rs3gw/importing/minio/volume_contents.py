"""Creates the buckets, settings, users and access keys that were read from MinIO's drives.

In a *takeover*, a node starts on the drives of a stopped MinIO and imports what is on them.
`volume_import` directs it: `volume_survey` reads the drives into a `Survey`, and `create` passes
that to the code that also imports from a running MinIO. All that is created belongs to the rs3gw
account `ROOT`, and is recorded as a change by `AUTHOR`.

MinIO can lock access keys out by means that rs3gw does not have, such as an authorization plugin.
A key that MinIO may have locked out is called *restricted*, and is imported turned off. Each such
key gets a `Record`, so that an admin can decide about it later. The search for restricted keys is
called the *review*.

In a `Survey`, `config` is MinIO's server configuration, and `contents.iam` has its users, access
keys and policies. A `say` argument is a function that logs one line.
"""

from dataclasses import replace

from django.conf import settings

from rs3gw.common.environment import minio_drives, minio_variables
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.minio import key_records, key_review, services
from rs3gw.importing.minio.core import access_rules, server_defaults
from rs3gw.importing.minio.core.exports import Key
from rs3gw.importing.minio.import_report import Report
from rs3gw.importing.minio.import_request import ImportRequest
from rs3gw.importing.minio.key_records import AUTHOR, WHOLE_REVIEW, Record, Subject
from rs3gw.importing.minio.volume_survey import Say, Survey
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.accounts.core.checks import ROOT

__all__ = ["AUTHOR", "create", "log_notes", "review_earlier_takeover"]


def create(survey: Survey) -> Report:
    """Create the buckets, users and keys that the survey found, and start to copy the objects."""
    # MinIO's root user and password, from its environment variables, form the "root key": an access
    # key and its secret.
    user_variable, password_variable = minio_drives.ROOT_KEY_VARIABLES
    root_user = minio_drives.variable(user_variable)
    root_password = minio_drives.variable(password_variable)
    # No running MinIO is asked, so there is no endpoint and no export. `scanned_ms`, the time at
    # which the drives were listed, tells the import that the objects come from the drives.
    spec = ImportRequest(
        endpoint="",
        access_key=root_user,
        secret_key=root_password,
        bucket_export=b"",
        name=ROOT,
        with_root_key=True,
        author=AUTHOR,
        scanned_ms=survey.state.scanned_ms,
    )
    # Users of single sign-on get the groups and policies that their identity provider names. If
    # an imported group or policy could match such a name by accident, the imported groups and
    # policies get a prefix.
    if services.would_give_rights_to_logins(spec, survey.contents.iam):
        spec = replace(spec, prefix=services.TAKEOVER_PREFIX)
    report = Report(is_dry_run=False)
    # Add an item for the drives to the report, which carries the survey's notes.
    with report.item("drives", ", ".join(settings.RS3GW_MINIO_DRIVES)) as drives_item:
        drives_item.notes += survey.notes
    _record_restricted_keys(survey, root_user)
    services.import_contents(
        spec,
        report,
        survey.contents,
        survey.config,
        notes=[],
        bucket_defaults=_bucket_defaults(survey),
    )
    return report


def _bucket_defaults(survey: Survey) -> dict[str, bytes]:
    """Convert MinIO's server-wide encryption and CORS settings into defaults for each bucket.

    The result maps file names to XML, as in MinIO's export of a bucket's settings.
    """
    defaults = {}
    if minio_variables.wants_encryption():
        defaults["bucket-encryption.xml"] = server_defaults.ENCRYPTION
    origins = survey.config.get("api", "cors_allow_origin")
    minio_limits_origins = origins not in ("", "*")
    node_allows_any_origin = "*" in settings.RS3GW_CORS_ORIGINS
    # A bucket without a CORS rule follows RS3GW_CORS_ORIGINS. So the bucket needs a rule only if
    # that setting allows every origin, and MinIO did not.
    if minio_limits_origins and node_allows_any_origin:
        defaults["cors.xml"] = server_defaults.cors_rule(origins)
    return defaults


def _record_restricted_keys(survey: Survey, root_user: str) -> None:
    """Record which keys MinIO may have locked out, and why, before the import creates the keys.

    The import creates restricted keys turned off. But the root key exists before the import, so
    this function turns it off if it is restricted, and if the node has imported nothing from the
    drives before (the "first takeover"). Records that exist already are not changed.
    """
    iam = survey.contents.iam
    stored_records = key_records.read_all()
    # These are the settings of MinIO that may have locked keys out.
    restrictions = access_rules.find_restrictions(survey.config, survey.contents)
    # Add the root key to the keys to check. The check does not need its secret.
    keys = {**iam.keys, root_user: Key(user=root_user, secret="")}
    restricted = access_rules.restricted_keys(restrictions, keys, iam, root_user)
    is_first_takeover = not key_review.has_taken_over()
    root_key = access_keys.find_key(root_user)
    if is_first_takeover and root_key and root_key.is_enabled and root_user in restricted:
        # The node's first start has created this key, and no client has been served since.
        access_keys.disable_access_key(root_key, author=AUTHOR)
    records = {}
    for name, restriction in restricted.items():
        if (Subject.KEY, name) not in stored_records:
            existing_key = access_keys.find_key(name)
            # A key starts turned off if this takeover creates it, or has turned it off above. A key
            # that a former takeover created may have started turned on, and be in use.
            starts_turned_off = is_first_takeover or existing_key is None
            records[Subject.KEY, name] = Record(
                reason=restriction.reason,
                is_certain=restriction.is_certain,
                has_arrived_off=starts_turned_off,
            )
    if is_first_takeover and WHOLE_REVIEW not in stored_records:
        # The record `WHOLE_REVIEW` stands for the review itself, and not for a key. Its empty
        # `reason` means that the review is complete.
        records[WHOLE_REVIEW] = Record(reason="")
    key_records.save(records, author=AUTHOR)


def log_notes(report: Report, say: Say) -> None:
    """Log the report's notes, which say what was left out or works differently in rs3gw."""
    for item in report.items:
        # The notes of these two items are about the takeover as a whole.
        if item.kind in ("drives", "account"):
            lead = "note: "
        else:
            lead = f"{item.kind} {item.name} ({item.result}): "
        for note in item.notes:
            say(lead + note)


def review_earlier_takeover(say: Say) -> None:
    """Search for restricted keys among the keys that release 0.5.0 took from MinIO's drives.

    That release imported restricted keys turned on. This review records and logs such keys, and
    also the public buckets that MinIO may have restricted. It turns nothing off.

    Call this at every start of a node on MinIO's drives, before anything is imported, and also
    when MinIO's files are gone.
    """
    try:
        key_review.run(say)
    except Rs3gwError as error:
        say(f"The keys from MinIO cannot be reviewed now; the next start does it. {error.message}")
