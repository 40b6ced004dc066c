"""Puts faults of release 0.5.0 back, to show that the fixed seeds find them."""

from dataclasses import replace

import msgspec

from rs3gw.importing.core import xl_meta
from rs3gw.importing.drives.core import agreed_versions
from rs3gw.importing.drives.volume import Volume
from rs3gw.importing.minio.core import access_rules
from rs3gw.importing.minio.core.restrictions import Scope


class _ObjectRecord(msgspec.Struct):
    shard_number: int = msgspec.field(name="EcIndex")


class _Details(msgspec.Struct):
    stored: _ObjectRecord = msgspec.field(name="V2Obj")


def trust_the_recorded_shard_number(monkeypatch):
    """Take a shard's number from `EcIndex`, which a copy onto the same key overwrites."""
    parse_version = xl_meta.parse_version

    def parse_with_recorded_number(record):
        version = parse_version(record)
        if version.stored is None:
            return version
        number = msgspec.msgpack.decode(record.details, type=_Details).stored.shard_number
        numbers = [number] * len(version.stored.shard_numbers)
        stored = msgspec.structs.replace(version.stored, shard_numbers=numbers)
        return replace(version, stored=stored)

    monkeypatch.setattr(xl_meta, "parse_version", parse_with_recorded_number)


def count_too_few_copies_as_deleted(monkeypatch):
    """Take a version on too few drives for deleted, although others are missing or healing."""
    agree = agreed_versions.agree
    monkeypatch.setattr(
        agreed_versions, "agree", lambda *given: replace(agree(*given), doubtful=[])
    )
    monkeypatch.setattr(agreed_versions, "is_unknown", lambda *_: False)
    monkeypatch.setattr(Volume, "may_hide_objects", False)


def ignore_that_root_was_off(monkeypatch):
    """Let MinIO's root user and its service accounts in, whatever `api root_access` says."""
    find_restrictions = access_rules.find_restrictions

    def find_the_others(*given):
        return [one for one in find_restrictions(*given) if one.scope is not Scope.ROOT]

    monkeypatch.setattr(access_rules, "find_restrictions", find_the_others)
