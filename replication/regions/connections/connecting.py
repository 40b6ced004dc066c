"""Tests the connection to a region, and adds a region that was tested."""

import contextlib
import json
import secrets
from dataclasses import asdict, dataclass, field
from email.utils import parsedate_to_datetime
from functools import partial

from django.conf import settings

from cluster import transport as cluster_transport
from cluster.rpc import call, call_with_headers
from cluster.rpc.membership_endpoints import PING
from replication.core.rules import sort_by_priority
from replication.log.sending import link_breakers
from replication.models import BucketReplicationConfig, RegionKind, RegionTest, ReplicationRegion
from replication.regions.agreed import pairing_keys, tls_links
from replication.regions.agreed.region_rows import CREDENTIALS
from replication.regions.connections import last_checks, pairing
from replication.regions.connections.region_writes import (
    S3Options,
    check_new_s3_region,
    save_s3_region,
)
from replication.regions.core.pairing_tokens import PairingToken
from replication.regions.core.region_checks import Check, Verdict, clock_check, worst_verdict
from replication.regions.region_endpoints import CHECK_INVITATION, INVITE_SCOPE
from replication.regions.rules import destination_checks
from replication.regions.sending import address_file
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError

BUCKETS_MAX = 3
TIMEOUT_SECONDS = 10.0
DRAFT_PURPOSE = "region-draft"


def run_region_test(region: ReplicationRegion, *, author: str = "") -> RegionTest:
    """Test a region and save the result; takes up to a few minutes, and removes its objects."""
    if region.kind == RegionKind.S3:
        rows = BucketReplicationConfig.in_effect.filter(region=region, is_enabled=True)
        rules = sort_by_priority(row.to_rule() for row in rows.select_related("region"))
        buckets = list(dict.fromkeys(rule.target_bucket for rule in rules))
        checks = _check_s3(region, buckets[:BUCKETS_MAX])
    else:
        checks = _check_nodes(region)
        if any(check.name == "endpoint" and check.verdict is Verdict.OK for check in checks):
            checks += destination_checks.check_region_buckets(region.name)
    test = last_checks.save(region, [check.to_json() for check in checks], author=author)
    if overall_verdict(test) is not Verdict.FAILED:
        link_breakers.probe_soon(link_breakers.region_key(region.name))
    return test


def overall_verdict(test: RegionTest) -> Verdict:
    """Return the worst verdict of a test's checks."""
    return worst_verdict(check["verdict"] for check in test.checks)


def failed_checks(region: ReplicationRegion) -> list[str]:
    """Describe each check that failed in the last test of a region."""
    test = RegionTest.objects.filter(region=region).first()
    return [
        f"The test “{one['title']}” failed: {one['found'].rstrip('.')}. {one['advice']}".strip()
        for one in (test.checks if test else ())
        if one["verdict"] == Verdict.FAILED
    ]


def _check_s3(region: ReplicationRegion, bucket_names: list[str]) -> list[Check]:
    # As in `replication.regions.sending.region_routes`: the client library is large.
    from replication.regions.s3_endpoints import connection_test, endpoint_connection

    return connection_test.check_region(
        endpoint_connection.endpoint_configs(region, timeout_seconds=TIMEOUT_SECONDS),
        bucket_names or [f"{connection_test.CANARY_KEY}-{secrets.token_hex(6)}"],
        creates_buckets=region.creates_buckets,
    )


def _check_nodes(region: ReplicationRegion) -> list[Check]:
    secret = pairing_keys.signing_secret(region.name)
    if not secret:
        failed = Check(
            name="pairing",
            title="Pairing key",
            verdict=Verdict.FAILED,
            found="this region has none yet",
            meaning="Nothing is sent there.",
            advice="Enter the pairing key that the other region shows.",
        )
        return [failed]
    known = address_file.addresses_of(region)
    addresses = [one for one in known.usable() if one in known.entered or one in known.answering]
    return [check for address in addresses for check in _check_node(region.name, address, secret)]


def _check_node(name: str, address: str, secret: str) -> list[Check]:
    scope = f"pair:{settings.RS3GW_REGION}"
    client = cluster_transport.PeerClient(
        address, scope=scope, secret=secret, needs_tls=tls_links.is_required_to(name)
    )
    result = partial(Check, name="endpoint", title=f"Endpoint {address}")
    started = clock.monotonic()
    try:
        _, headers = call_with_headers(client, PING, None)
    except cluster_transport.PeerError as error:
        failed = result(
            name="pairing" if isinstance(error, cluster_transport.PeerRefused) else "endpoint",
            verdict=Verdict.FAILED,
            found=error.found,
            meaning="Nothing is sent through this endpoint.",
            advice=error.advice,
        )
        return [failed]
    took_ms = (clock.monotonic() - started) * 1000
    ahead_seconds = None
    with contextlib.suppress(ValueError, TypeError):
        date = parsedate_to_datetime(str(headers.get("date")))
        ahead_seconds = date.timestamp() - clock.now()
    found = f"answers in {took_ms:.0f} ms and shares the pairing key"
    return [result(verdict=Verdict.OK, found=found), clock_check(ahead_seconds, address)]


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionDraft:
    """The input of the form that adds a region.

    Attributes:
        kind: `rs3gw`, which needs a pairing `token`, or `s3`, which needs the other fields.
        bucket: A bucket to test with; "" creates one if that is allowed.
        checks: The results of its last test, as JSON.
    """

    kind: str = RegionKind.RS3GW.value
    token: str = field(default="", repr=False)
    name: str = ""
    endpoints: tuple[str, ...] = ()
    options: S3Options = S3Options()
    bucket: str = ""
    checks: tuple[dict[str, str], ...] = field(default=(), compare=False)

    def seal(self) -> str:
        """Encrypt the draft, so that a hidden form field can carry it to any node."""
        return secretbox.seal_for_cluster(json.dumps(asdict(self)).encode(), purpose=DRAFT_PURPOSE)


def unseal_draft(sealed: str) -> RegionDraft | None:
    """Return the draft that `seal` wrote, None for any other text."""
    try:
        values = json.loads(secretbox.unseal_from_cluster(sealed, purpose=DRAFT_PURPOSE))
        lists = {name: tuple(values[name]) for name in ("endpoints", "checks")}
    except SealError, ValueError, KeyError:
        return None
    return RegionDraft(**{**values, **lists, "options": S3Options(**values["options"])})


def check_draft(draft: RegionDraft) -> list[Check]:
    """Test a region before it is saved; this removes its objects and does not use up a token.

    Raises:
        ControlError: The input is invalid.
    """
    if draft.kind != RegionKind.S3:
        return _check_invitation(pairing.read_token(draft.token))
    check_new_s3_region(draft.name, draft.endpoints, draft.options)
    keys = json.dumps((draft.options.access_key, draft.options.secret_key))
    region = ReplicationRegion(
        name=draft.name,
        kind=RegionKind.S3,
        endpoints=list(draft.endpoints),
        sealed_credentials=secretbox.seal(keys.encode(), purpose=CREDENTIALS),
        signing_region=draft.options.signing_region,
        addressing=draft.options.addressing,
        creates_buckets=draft.options.creates_buckets,
    )
    return _check_s3(region, [draft.bucket] if draft.bucket else [])


def _check_invitation(token: PairingToken) -> list[Check]:
    """Check a token without using it up, and then the other nodes of its region."""
    result = partial(Check, name="invitation", title=f"Invitation of {token.region}")
    try:
        answer = call(pairing.inviter_client(token), CHECK_INVITATION, None)
    except cluster_transport.PeerError as error:
        failed = result(
            verdict=Verdict.FAILED,
            found=error.found,
            meaning="The regions cannot be paired yet.",
            advice=error.advice,
        )
        return [failed]
    others = [one for one in answer["endpoints"] if one != token.endpoint]
    valid = result(verdict=Verdict.OK, found=f"{token.endpoint} answers, and the token is valid")
    return [valid, *map(_check_reachable, others)]


def _check_reachable(address: str) -> Check:
    result = partial(Check, name="endpoint", title=f"Endpoint {address}")
    try:
        # A refusal also proves that the endpoint is reachable.
        with contextlib.suppress(cluster_transport.PeerRefused):
            client = cluster_transport.PeerClient(address, scope=INVITE_SCOPE, secret=INVITE_SCOPE)
            call(client, CHECK_INVITATION, None)
    except cluster_transport.PeerError as error:
        return result(
            verdict=Verdict.WARNING,
            found=error.found,
            meaning="Replication uses only the other endpoints.",
            advice=error.advice,
        )
    return result(verdict=Verdict.OK, found="answers")


def add_region(draft: RegionDraft, *, author: str) -> ReplicationRegion:
    """Save a region, even if its test failed.

    Raises:
        ControlError: The input is invalid, or the other region refuses the pairing.
    """
    if draft.kind != RegionKind.S3:
        return pairing.join_region(draft.token, author=author)
    check_new_s3_region(draft.name, draft.endpoints, draft.options)
    region = save_s3_region(
        name=draft.name, endpoints=draft.endpoints, options=draft.options, author=author
    )
    if draft.checks:
        last_checks.save(region, draft.checks, author=author)
    return region
