"""Saves and deletes remote regions, for all nodes of this region."""

import json
import re
import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from django.conf import settings

from replication.log.errors import ControlError
from replication.log.status import selectors
from replication.log.writes import write_modes
from replication.log.writes.register_writes import change_register, write_register
from replication.models import (
    Addressing,
    BucketReplicationConfig,
    RegionKind,
    ReplicationRegion,
    StorageClass,
)
from replication.regions.agreed import (
    definitions,
    grant_rows,
    known_instances,
    mirror_terms,
    own_people,
    region_identity,
    tls_links,
)
from replication.regions.agreed.region_rows import CREDENTIALS, credentials_of, delete_waiting_work
from replication.regions.core.definition_values import RegionValue
from replication.regions.core.mirror_rule_checks import is_made_by_mirror
from replication.regions.core.shares import ENDPOINT, ENDPOINTS_MAX, SIGNING_REGION
from replication.regions.openings import services as openings
from replication.regions.pauses import region_pauses
from replication.regions.refusals import services as refusals
from replication.regions.rules.rule_writes import bucket_status, delete_rule
from replication.regions.sharing import share_agreements
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError
from rs3gw.common.logs import audit_trail
from rs3gw.common.pasted_text import name_invisible
from rs3gw.common.typed_addresses import address_problem
from rs3gw.people import current_login

PAIRING_KEY_BYTES = 32
_REGION_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?")


def new_pairing_key() -> str:
    return secrets.token_urlsafe(PAIRING_KEY_BYTES)


def save_region(  # noqa: PLR0913  (the fields of a region's form)
    *,
    name: str,
    endpoints: Sequence[str],
    label: str = "",
    priority: int = 1,
    pairing_key: str | None = None,
    has_same_accounts: bool | None = None,
    is_enabled: bool = True,
    author: str = "",
) -> ReplicationRegion:
    """Create or change a remote region of rs3gw nodes.

    Args:
        endpoints: Cluster addresses of its nodes, `host:port` or `http(s)://host:port`.
        priority: 1 or more; lower goes first.
        pairing_key: The secret of both regions; None keeps the stored one.
        has_same_accounts: Whether accounts of the same name there are the same accounts; None
            keeps the setting, and means yes for a new region.

    Raises:
        ControlError: The name is this region's own, or endpoints or key are missing.
    """
    if name == settings.RS3GW_REGION:
        raise ControlError(f"{name} is this node's own region; name the other one.")
    if not endpoints:
        raise ControlError("Give at least one endpoint: the cluster address of a node there.")
    current = ReplicationRegion.objects.filter(name=name).first()
    if current is not None and current.kind == RegionKind.S3:
        raise ControlError(f"{name} is an S3 endpoint; choose another name.")
    if pairing_key is not None:
        if len(pairing_key) < PAIRING_KEY_BYTES:
            raise ControlError(f"A pairing key has at least {PAIRING_KEY_BYTES} characters.")
        key = pairing_key.encode()
    elif current is not None and current.sealed_pairing_key:
        key = secretbox.unseal(current.sealed_pairing_key, purpose="pairing")
    else:
        raise ControlError("A new region needs a pairing key: the same one on both sides.")
    had_same_accounts = current is None or current.has_same_accounts
    if has_same_accounts is False and had_same_accounts:
        _refuse_if_mirrored(name, "it needs the same teams")
    if current is None or not current.sealed_pairing_key:
        # A node from before 1901a5e7 may have removed a region of this name, and left its openings.
        openings.close_all(name, author=author)
    if not ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exists():
        # It is no part of what the person has changed.
        with audit_trail.collect_changes():
            region_identity.create(author)
    with audit_trail.collect_changes():
        known_instances.note_pairing_key(name, key.decode())
    previous = definitions.REGIONS.read(name)
    value: RegionValue = {
        "label": label,
        "has_same_accounts": had_same_accounts if has_same_accounts is None else has_same_accounts,
        "endpoints": list(endpoints),
        "priority": priority,
        "pairing_key": _sealed(key, previous.get("pairing_key") if previous else None, "pairing"),
    }
    value = region_pauses.with_state(value, current, is_enabled=is_enabled, author=author)
    change_register(definitions.REGIONS, name, previous, value, author=author)
    return ReplicationRegion.objects.get(name=name)


def _forget_mirror_offer(region: str, author: str) -> None:
    """Keep a later region of the same name from accepting an offer that was not meant for it."""
    offers = mirror_terms.OFFERS.read(region)
    if offers and offers.offer:
        write_register(mirror_terms.OFFERS, region, replace(offers, offer=None), author=author)


def _is_in_use(rule: BucketReplicationConfig) -> bool:
    return not (bucket_status(rule).is_lost or is_made_by_mirror(rule.to_rule()))


def _refuse_if_mirrored(region: str, why: str) -> None:
    if mirror_terms.active_mirror_with(region):
        raise ControlError(
            f"End the mirror with {region} first, because {why}: on the page Mirrors, or with "
            f"`rs3gw mirror end {region}`."
        )


def delete_region(
    *, region: ReplicationRegion, rules: Sequence[str] = (), author: str = ""
) -> None:
    """Remove a remote region with the named rules, and those of deleted buckets; copies stay.

    A shared S3 region is also removed in the paired region.

    Raises:
        ControlError: Another rule, an import or a storage class uses it; nothing was removed.
    """
    _refuse_if_mirrored(region.name, "it needs that region")
    own_people.require_for_origin("remove", region.name)
    if tier := StorageClass.objects.filter(endpoint=region.name).first():
        raise ControlError(
            f"The storage class {tier} keeps its objects at {region}. Remove that class first."
        )
    if buckets := selectors.importing_buckets(region.name):
        raise ControlError(
            f"{', '.join(sorted(buckets))} is being imported from {region}. Finish the import "
            "first."
        )
    rows = BucketReplicationConfig.objects.filter(region=region)
    unnamed = rows.exclude(name__in=rules)
    if others := [rule.name for rule in unnamed if _is_in_use(rule)][:5]:
        raise ControlError(f"These rules still copy to {region}: {', '.join(others)}.")
    for rule in rows:
        delete_rule(rule=rule, author=author)
    if region.kind == RegionKind.RS3GW:
        share_agreements.stop_sharing(region.name, author=author)
        _forget_mirror_offer(region.name, author)
        known_instances.forget(region.name)
        tls_links.start(region.name, uses_tls=False)
        openings.close_all(region.name, author=author)
        refusals.dismiss_all(region.name, author=author)
    grant_rows.end_grants_and_claims(region=region.name)
    grant_rows.publish_unsent(author=author)
    # The register's transaction would delete them all at once.
    write_modes.require_writable()
    delete_waiting_work(region.name)
    write_register(*definitions.region_register(region.name, region.home), None, author=author)


@dataclass(frozen=True, slots=True, kw_only=True)
class S3Options:
    """How to connect to an S3 endpoint. Empty keys keep the stored ones."""

    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    signing_region: str = "us-east-1"
    addressing: str = Addressing.PATH.value
    creates_buckets: bool = True

    @classmethod
    def from_form_values(cls, values: Mapping[str, Any]) -> S3Options:
        """Build the options from the values of a form."""
        return cls(**{name: values[name] for name in cls.__slots__ if name in values})


def save_s3_region(  # noqa: PLR0913  (the fields of a region's form)
    *,
    name: str,
    endpoints: Sequence[str],
    options: S3Options,
    label: str = "",
    priority: int = 1,
    is_enabled: bool = True,
    author: str = "",
) -> ReplicationRegion:
    """Create or change an S3 region, also in a paired region that shares it.

    Args:
        endpoints: URLs such as `https://s3.example.com`, tried in order; all show the same buckets.
        priority: 1 or more; lower goes first.

    Raises:
        ControlError: A value is invalid, credentials are missing, or the name is taken.
    """
    current = _find_s3_region(name)
    check_s3_region(endpoints, options)
    kind, register = definitions.region_register(name, current.home if current else "")
    previous, now_ms = kind.read(register), clock.now_ms()
    stored_credentials = previous.get("credentials") if previous else None
    value: RegionValue = {
        "kind": RegionKind.S3.value,
        "label": label,
        "endpoints": [endpoint.rstrip("/") for endpoint in endpoints],
        "priority": priority,
        "credentials": _sealed(_credentials(options, current), stored_credentials, CREDENTIALS),
        "signing_region": options.signing_region,
        "addressing": options.addressing,
        "creates_buckets": options.creates_buckets,
        "created_ms": previous.get("created_ms", now_ms) if previous else now_ms,
    }
    place = ("endpoints", "credentials", "signing_region", "addressing")
    is_moved = previous and any(previous.get(one) != value.get(one) for one in place)
    if is_moved and StorageClass.objects.filter(endpoint=name).exists():
        # Whoever runs the new place gets the only copy of each object that moves there.
        current_login.require_own_person("change the endpoint of a storage class")
    value = region_pauses.with_state(value, current, is_enabled=is_enabled, author=author)
    change_register(kind, register, previous, value, author=author)
    return ReplicationRegion.objects.get(name=name)


def save_region_form(values: Mapping[str, Any], *, author: str) -> ReplicationRegion:
    """Save a region of either kind for the admin, REST or the configuration file.

    `values` has the model's fields, and the secrets that change: `pairing_key`, or `access_key`
    and `secret_key`.
    """
    names = ("name", "label", "endpoints", "priority", "is_enabled")
    common = {name: values[name] for name in names if name in values}
    if values.get("kind") != RegionKind.S3:
        return save_region(
            **common,
            pairing_key=values.get("pairing_key") or None,
            has_same_accounts=values.get("has_same_accounts"),
            author=author,
        )
    return save_s3_region(**common, options=S3Options.from_form_values(values), author=author)


def check_new_s3_region(name: str, endpoints: Sequence[str], options: S3Options) -> None:
    """Raise `ControlError` if a new S3 region is invalid, before anything is sent there."""
    if _find_s3_region(name) is not None:
        raise ControlError(f"The region {name} already exists. Change it on its page.")
    if not _REGION_NAME.fullmatch(name):
        raise ControlError(
            name_invisible("A name has 1 to 63 lower-case letters, digits, dots and hyphens.", name)
        )
    check_s3_region(endpoints, options)
    _credentials(options, None)


def _find_s3_region(name: str) -> ReplicationRegion | None:
    """Return the S3 region that has this name; refuse a name of another kind."""
    current = ReplicationRegion.objects.filter(name=name).first()
    if name == settings.RS3GW_REGION:
        raise ControlError(f"{name} is this node's own region; choose another name.")
    if current is not None and current.kind != RegionKind.S3 and current.sealed_pairing_key:
        raise ControlError(f"{name} is an rs3gw region; choose another name.")
    return current


def check_s3_region(endpoints: Sequence[str], options: S3Options) -> None:
    """Raise `ControlError` if the URLs or options of an S3 region are invalid."""
    if not 0 < len(endpoints) <= ENDPOINTS_MAX:
        raise ControlError(f"Give 1 to {ENDPOINTS_MAX} endpoints: URLs of the S3 server.")
    for endpoint in endpoints:
        if not ENDPOINT.fullmatch(endpoint):
            raise ControlError(
                f"{endpoint} is not an S3 endpoint. Write http(s)://host or http(s)://host:port, "
                "without a bucket."
            )
        if problem := address_problem(endpoint):
            raise ControlError(problem)
    if not SIGNING_REGION.fullmatch(options.signing_region):
        raise ControlError("A signing region is a short name such as us-east-1.")
    if options.addressing not in Addressing.values:
        raise ControlError(f"Addressing is one of {', '.join(Addressing.values)}.")


def _credentials(options: S3Options, current: ReplicationRegion | None) -> bytes:
    if bool(options.access_key) != bool(options.secret_key):
        raise ControlError("An access key and its secret key belong together: give both or none.")
    keys = (options.access_key, options.secret_key)
    if not options.access_key and current is not None:
        keys = credentials_of(current)
    if not all(keys):
        raise ControlError("A new S3 region needs an access key and its secret key.")
    return json.dumps(keys).encode()


def _sealed(secret: bytes, stored: str | None, purpose: str) -> str:
    """Seal a secret for the other nodes. An unchanged one keeps its text, and so is no change."""
    with suppress(SealError):
        if stored and secretbox.unseal_from_cluster(stored, purpose=purpose) == secret:
            return stored
    return secretbox.seal_for_cluster(secret, purpose=purpose)
