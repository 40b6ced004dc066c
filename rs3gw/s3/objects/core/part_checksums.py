"""Checksums of multipart uploads: which are accepted, and the checksum of the complete object.

A composite checksum is the checksum of the parts' checksums, followed by the number of parts. A
full-object checksum is combined from those of the parts, which only CRCs allow.
"""

import base64
from collections.abc import Mapping, Sequence

from rs3gw.common.units import parse_count
from rs3gw.s3.core.errors import S3Error
from rs3gw.storage.core import checksums
from rs3gw.storage.core.objects import PartInfo

FULL_OBJECT = "FULL_OBJECT"
COMPOSITE = "COMPOSITE"
PREFIX = "x-amz-checksum-"


def requested_checksum(headers: Mapping[str, str]) -> tuple[str, str]:
    """Return algorithm and type that a CreateMultipartUpload asks for; "" and "" for none."""
    algorithm = headers.get("x-amz-checksum-algorithm", "").lower()
    kind = headers.get("x-amz-checksum-type", "").upper()
    if not algorithm:
        if kind:
            raise S3Error(
                "InvalidRequest",
                "The x-amz-checksum-type header can only be used with the "
                "x-amz-checksum-algorithm header.",
            )
        return "", ""
    if algorithm not in checksums.ALGORITHMS:
        raise S3Error("InvalidRequest", "Checksum algorithm provided is unsupported.")
    if kind not in ("", FULL_OBJECT, COMPOSITE):
        raise S3Error("InvalidRequest", "Value for x-amz-checksum-type header is invalid.")
    is_full_only = algorithm == "crc64nvme"
    is_parts_only = algorithm not in checksums.CRC_ALGORITHMS
    kind = kind or (FULL_OBJECT if is_full_only else COMPOSITE)
    if (kind == COMPOSITE and is_full_only) or (kind == FULL_OBJECT and is_parts_only):
        raise S3Error(
            "InvalidRequest",
            f"The {kind} checksum type cannot be used with the {algorithm} checksum algorithm.",
        )
    return algorithm, kind


def check_part_algorithm(headers: Mapping[str, str], algorithm: str) -> None:
    """Refuse a part with another checksum algorithm than its upload."""
    given = [name for name in checksums.ALGORITHMS if f"{PREFIX}{name}" in headers]
    trailers = [name.strip() for name in headers.get("x-amz-trailer", "").lower().split(",")]
    given += [name for name in checksums.ALGORITHMS if f"{PREFIX}{name}" in trailers]
    if algorithm and given and algorithm not in given:
        raise S3Error(
            "InvalidRequest",
            f"Checksum Type mismatch occurred, expected checksum Type: {algorithm}, actual "
            f"checksum Type: {given[0]}",
        )


def check_size(headers: Mapping[str, str], parts: Sequence[PartInfo]) -> None:
    text = headers.get("x-amz-mp-object-size")
    if text is None:
        return
    total = sum(part.size_bytes for part in parts)
    if parse_count(text) != total:
        raise S3Error(
            "InvalidRequest",
            "The provided 'x-amz-mp-object-size' header does not match what was uploaded: "
            f"{total}.",
        )


def check_parts(
    algorithm: str, parts: Sequence[PartInfo], named: Sequence[Mapping[str, str]]
) -> None:
    """Refuse a completion that names a wrong checksum for a part."""
    for part, given in zip(parts, named, strict=True):
        for name, value in given.items():
            if part.checksums.get(name) != value and (name == algorithm or not algorithm):
                raise S3Error(
                    "InvalidPart",
                    f"The {name.upper()} given for part {part.number} does not match the uploaded "
                    "part.",
                )


def object_checksum(
    algorithm: str, kind: str, parts: Sequence[PartInfo], headers: Mapping[str, str]
) -> tuple[Mapping[str, str], str]:
    """Return the checksum of a complete object by algorithm, and its type.

    Args:
        headers: Of the completion; the checksum that they declare must match.
    """
    declared_kind = headers.get("x-amz-checksum-type", "").upper()
    if declared_kind and kind and declared_kind != kind:
        raise S3Error("InvalidRequest", f"The upload was created with checksum type {kind}.")
    whole = _combine_checksums(algorithm, kind, parts)
    for name in checksums.ALGORITHMS:
        if (declared := headers.get(f"{PREFIX}{name}")) is None:
            continue
        _check_format(name, declared)
        if name == algorithm and whole:
            _verify_checksum(name, declared, [whole])
        elif not algorithm and name in checksums.FIRST_ALGORITHMS:
            _check_without_algorithm(name, declared, parts)
        else:
            raise S3Error(
                "InvalidRequest",
                f"The {name.upper()} of the object cannot be checked, because its parts have "
                "none. Specify the algorithm when you create the upload.",
            )
    return ({algorithm: whole}, kind) if whole else ({}, "")


def _combine_checksums(algorithm: str, kind: str, parts: Sequence[PartInfo]) -> str:
    """Return the checksum of an object; "" if one of its parts has none."""
    values = [part.checksums.get(algorithm, "") for part in parts]
    if not algorithm or not all(values):
        return ""
    if kind == FULL_OBJECT:
        sizes = [part.size_bytes for part in parts]
        return checksums.combine_all(algorithm, zip(values, sizes, strict=True))
    joined = b"".join(map(base64.b64decode, values))
    return f"{checksums.checksum_of(algorithm, joined)}-{len(values)}"


def _check_without_algorithm(algorithm: str, declared: str, parts: Sequence[PartInfo]) -> None:
    """Check the checksum of an upload that was created without an algorithm, if that is possible.

    Amazon demands an announcement only for its newer algorithms. The type is unknown, and the SHA
    of a full object cannot be computed from those of its parts.
    """
    composite = _combine_checksums(algorithm, COMPOSITE, parts)
    if composite and "-" in declared:
        _verify_checksum(algorithm, declared, [composite])
    elif composite and algorithm in checksums.CRC_ALGORITHMS:
        _verify_checksum(
            algorithm, declared, [composite, _combine_checksums(algorithm, FULL_OBJECT, parts)]
        )


def _verify_checksum(algorithm: str, declared: str, candidates: Sequence[str]) -> None:
    if not any(declared in (whole, whole.partition("-")[0]) for whole in candidates):
        raise S3Error(
            "BadDigest", f"The {algorithm.upper()} you specified did not match what we received."
        )


def _check_format(algorithm: str, declared: str) -> None:
    """Refuse a malformed checksum of a whole object: a digest, maybe with the number of parts."""
    digest, dash, count = declared.partition("-")
    is_counted = not dash or (count.isascii() and count.isdigit())
    if not (checksums.is_well_formed(algorithm, digest) and is_counted):
        raise S3Error("InvalidRequest", f"Value for {PREFIX}{algorithm} header is invalid.")
