"""Imports from MinIO, or does a dry run. A second run adds only what is missing."""

from collections.abc import Iterator
from contextlib import suppress

from django.conf import settings

from cluster.errors import PeerError
from replication.log.errors import ControlError, EventRefused
from replication.models import ReplicationRegion
from replication.regions.agreed import region_rows
from replication.regions.connections import region_writes
from replication.regions.rules.reserved_destinations import minio_connections
from rs3gw.minio.bucket_import import import_buckets
from rs3gw.minio.core import exports
from rs3gw.minio.core.notification_rules import target_names
from rs3gw.minio.core.policy_conversion import GENERAL_DIFFERENCES
from rs3gw.minio.core.server_config import ServerConfig
from rs3gw.minio.identities import IdentityImport
from rs3gw.minio.import_report import Report, Result
from rs3gw.minio.import_request import ImportRequest
from rs3gw.minio.target_import import import_targets
from rs3gw.s3.accounts import users
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.storage import selectors


def run_import(spec: ImportRequest, *, is_dry_run: bool) -> Report:
    """Create what MinIO has, and start to copy its objects.

    Raises:
        BadExport, ControlError: The import is not possible; nothing was changed.
        Rs3gwError: The region refuses writes now; a second run continues.
    """
    buckets = exports.read_buckets(spec.bucket_export)
    iam = exports.read_iam(spec.iam_export) if spec.iam_export else exports.Iam()
    if spec.access_key in iam.keys:
        raise ControlError("Use MinIO's root user: MinIO may hide locks and tags from other keys.")
    if iam.policies and settings.RS3GW_STS_ACCOUNT not in ("", spec.name) and not spec.prefix:
        raise ControlError(
            "Choose a prefix. Without one, people who sign on with the names of MinIO's groups or "
            f"policies would get their rights in the team {settings.RS3GW_STS_ACCOUNT}."
        )
    endpoints = [spec.endpoint.rstrip("/")]
    options = region_writes.S3Options(
        access_key=spec.access_key,
        secret_key=spec.secret_key,
        signing_region=spec.signing_region,
        creates_buckets=False,
    )
    region = ReplicationRegion.objects.filter(name=spec.name).first()
    keys = (spec.access_key, spec.secret_key)
    if region is None:
        region_writes.check_new_s3_region(spec.name, endpoints, options)
    elif region.endpoints != endpoints or tuple(region_rows.credentials_of(region)) != keys:
        raise ControlError(
            f"The region {spec.name} has another address or key. Check what you entered, change "
            "the region, or choose another name."
        )
    listed, config = _read_minio(spec, endpoints[0])
    _check_account(spec, listed)
    report = Report(is_dry_run)
    if region is None and not is_dry_run:
        region_writes.save_s3_region(
            name=spec.name, endpoints=endpoints, options=options, author=spec.author
        )
    notes = list(_client_notes(spec, config or ServerConfig.parse("")))
    _import_account(spec, report, notes + (_permission_notes(config) if iam.keys else []))
    names = target_names(
        files["notification.xml"] for files in buckets.values() if "notification.xml" in files
    )
    import_targets(spec, report, names, config or ServerConfig.parse(""))
    # Keys come last, so that no client finds a bucket without its objects.
    import_buckets(spec, report, buckets, listed, names)
    IdentityImport(spec, report, iam).run()
    return report


def _read_minio(spec: ImportRequest, endpoint: str) -> tuple[set[str], ServerConfig | None]:
    """Return the names of MinIO's buckets, and its configuration if it shows that."""
    # The client library is large: only nodes that import load it.
    from replication.regions.importing.minio_admin_api import AdminApiUnavailable, read_config
    from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, open_client
    from replication.regions.s3_endpoints.errors import translate_errors

    access = EndpointConfig(
        endpoint=endpoint,
        signing_region=spec.signing_region,
        addressing="path",
        access_key=spec.access_key,
        secret_key=spec.secret_key,
    )
    try:
        with translate_errors(endpoint):
            answer = open_client(access).list_buckets()
    except (PeerError, EventRefused) as error:
        raise ControlError(f"MinIO's buckets cannot be listed. {error.message}") from None
    if "Buckets" not in answer:
        raise ControlError(
            f"{endpoint} is not an S3 endpoint. Use MinIO's API port, not its console."
        )
    config = None
    with suppress(AdminApiUnavailable, PeerError, EventRefused):
        config = ServerConfig.parse(read_config(open_client(access), spec.secret_key))
    return {str(bucket.get("Name")) for bucket in answer["Buckets"]}, config


def _client_notes(spec: ImportRequest, config: ServerConfig) -> Iterator[str]:
    """Say which requests MinIO accepts by its configuration, and this node refuses."""
    origins = (config.get("api", "cors_allow_origin") or "*").replace(" ", "")
    ours = set(settings.RS3GW_CORS_ORIGINS)
    if "*" not in ours and not ours.issuperset(origins.split(",")):
        yield (
            f"MinIO answers web pages of {'any origin' if origins == '*' else origins}. If pages "
            "upload or fetch objects, give their buckets CORS rules here, or set "
            f"RS3GW_CORS_ORIGINS='{origins}' on all nodes."
        )
    if settings.RS3GW_ACCEPT_ANY_REGION:
        return
    advice = (
        f"change their region to {settings.RS3GW_REGION}, unless you set "
        "RS3GW_ACCEPT_ANY_REGION=true on all nodes."
    )
    if (config.region or spec.signing_region) not in ("us-east-1", settings.RS3GW_REGION):
        yield f"Clients must {advice}"
    elif not config.region:
        yield f"MinIO accepts any region. Clients that sign for one like auto must {advice}"


def _permission_notes(config: ServerConfig | None) -> list[str]:
    notes = list(GENERAL_DIFFERENCES)
    if config is None:
        notes.append(
            "MinIO's admin API cannot be read at this address. If MinIO uses an access management "
            "plugin, its users get the rights of their policies here instead."
        )
    elif config.get("policy_plugin", "url") or config.get("policy_opa", "url"):
        notes.append(
            "MinIO lets a plugin decide all requests. Here the policies decide, which may allow "
            "more: check them before you import."
        )
    return notes


def _check_account(spec: ImportRequest, listed: set[str]) -> None:
    """Refuse an account with other buckets, because MinIO's policies for `*` would cover them."""
    account = users.find_user(spec.name)
    is_repeated = spec.name in minio_connections()
    owned = [] if is_repeated else selectors.list_buckets(spec.name)
    has_others = any(one.name not in listed or not selectors.is_bucket_empty(one) for one in owned)
    if has_others or (account is not None and not account.is_account()):
        raise ControlError(
            f"{spec.name} is a user here, or a team with buckets of its own. Choose another "
            "name, so that MinIO's users get no rights there."
        )


def _import_account(spec: ImportRequest, report: Report, notes: list[str]) -> None:
    is_new = spec.name != ROOT and users.find_user(spec.name) is None
    if is_new and not report.is_dry_run:
        users.create_user(user_id=spec.name, author=spec.author)
    with report.item("account", spec.name) as item:
        item.result = Result.NEW if is_new else Result.EXISTS
        item.notes += notes
