"""Checksums of index rows, because neither database notices a corrupted byte in a value.

Each row has two numbers made of CRC-32s. `listed_sum` holds the bucket id, a CRC of the columns
that listings read, and `is_latest`. `entry_sum` holds a CRC of the columns that writers read, and
one of all others. So each reader can check the columns that it selects anyway.

The CRCs cover JSON as PostgreSQL formats it. A row with another format, as from a backup, is
reformatted and checked again.
"""

import json
from collections.abc import Iterable, Sequence
from decimal import Decimal
from json.encoder import encode_basestring
from typing import Any
from zlib import crc32

BUCKET_UNIT = 2**33
# Places of JSON in a row of the index.
JSON_COLUMN_INDEXES = (7, 13, 14, 15, 16, 18, 22)
# The places of `is_latest`, and of the two checksums, in such a row.
_IS_LATEST_COLUMN = 20
SUM_COLUMNS = slice(24, 26)
_encode = json.JSONEncoder(ensure_ascii=False).encode


def dump(value: object) -> str:
    """Return JSON as every column of the index holds it, and as PostgreSQL gives it back."""
    if not value and value in ({}, []):
        return "{}" if value == {} else "[]"
    # Most objects have one header and one checksum, so there is nothing to sort.
    if type(value) is dict and len(value) == 1:
        [(name, text)] = value.items()
        if type(name) is str and type(text) is str:
            return f"{{{encode_basestring(name)}: {encode_basestring(text)}}}"
    return _encode(_jsonb_ordered(value))


def _jsonb_ordered(value: Any) -> Any:
    """Return a value with its keys and numbers as PostgreSQL's `jsonb` has them."""
    if isinstance(value, dict):
        names = sorted(value, key=_jsonb_sort_key) if len(value) > 1 else value
        return {
            name: item if type(item := value[name]) is str else _jsonb_ordered(item)
            for name in names
        }
    if isinstance(value, list | tuple):
        return [_jsonb_ordered(item) for item in value]
    return _jsonb_number(repr(value)) if isinstance(value, float) else value


def _jsonb_sort_key(name: str) -> tuple[int, bytes]:
    text = name.encode()
    return len(text), text


def _jsonb_number(text: str) -> int | float:
    """Return a number that has a point or an exponent; PostgreSQL writes whole ones without."""
    exact = Decimal(text)
    is_whole = exact.is_finite() and exact == exact.to_integral_value()
    return int(exact) if is_whole else float(text)


def row_checksums(row: Sequence[Any]) -> tuple[int, int]:
    """Return `listed_sum` and `entry_sum` for the values of `rs3gw.storage.rows.ENTRY_COLUMNS`."""
    # fmt: off
    (_, bucket_id, key, version_id, actor, seq, hlc, context, state, etag, sha256, size_bytes,
     content_type, headers, metadata, tags, checksums, checksum_type, parts, origin_node,
     is_latest, origin_region, settles, placing, *_sums) = row
    # fmt: on
    # Hot path: `mismatched_keys` and `history_checksum` are inlined here.
    listed = f"{key}\0{state}\0{etag}\0{size_bytes}\0{hlc}\0{headers}\0{checksums}\0{checksum_type}"
    history = f"{key}\0{version_id}\0{actor}\0{seq}\0{hlc}\0{context}\0{state}\0{placing}"
    rest = (
        f"{sha256}\0{content_type}\0{metadata}\0{tags}\0{parts}\0{origin_node}\0{origin_region}\0"
        f"{settles}"
    )
    return (
        bucket_id * BUCKET_UNIT + crc32(listed.encode()) * 2 + is_latest,
        crc32(history.encode()) >> 1 << 32 | crc32(rest.encode()),
    )


def mismatched_keys(bucket_id: int, lines: Iterable[Sequence[Any]]) -> list[str]:
    """Return the keys of the rows of a listing that do not match their checksum.

    Args:
        bucket_id: The bucket that is listed.
        lines: Key, entity tag, size, hlc, headers, checksums, their type and `listed_sum` of
            objects that readers see.
    """
    frame, found = bucket_id * BUCKET_UNIT + 1, []
    # A page has a thousand of them, so nothing of our own is called here.
    for key, etag, size_bytes, hlc, headers, checksums, checksum_type, listed_sum in lines:
        text = f"{key}\0live\0{etag}\0{size_bytes}\0{hlc}\0{headers}\0{checksums}\0{checksum_type}"
        # Invalid UTF-8 arrives as surrogates.
        own = frame + crc32(text.encode("utf-8", "surrogateescape")) * 2
        if own != listed_sum and listed_sum is not None:
            found.append(key)
    return found


def history_checksum(key: str, values: Sequence[Any]) -> int:
    """Return 31 bits of the CRC of the columns that writers read.

    Args:
        values: Version id, actor, seq, hlc, context, state and placing of the row.
    """
    version_id, actor, seq, hlc, context, state, placing = values
    text = f"{key}\0{version_id}\0{actor}\0{seq}\0{hlc}\0{context}\0{state}\0{placing}"
    return crc32(text.encode("utf-8", "surrogateescape")) >> 1


def is_intact(row: Sequence[Any]) -> bool:
    """Return whether a row of `ENTRY_COLUMNS` matches its checksums, or has none."""
    sums = tuple(row[SUM_COLUMNS])
    if None in sums:
        return True
    try:
        return row_checksums(row) == sums or row_checksums(normalize_json(row)) == sums
    except TypeError, ValueError:
        # A value has the wrong type, or is not UTF-8.
        return False


def normalize_json(row: Sequence[Any]) -> list[Any]:
    """Return a row with its JSON formatted for the checksums; invalid JSON stays as it is."""
    found = list(row)
    for place in JSON_COLUMN_INDEXES:
        try:
            found[place] = dump(json.loads(found[place], parse_float=_jsonb_number))
        except ValueError, RecursionError:
            continue
    return found


def has_wrong_latest_flag(row: Sequence[Any]) -> bool:
    """Return whether `is_latest` is the only damaged column of a row."""
    flipped = list(row)
    flipped[_IS_LATEST_COLUMN] = not row[_IS_LATEST_COLUMN]
    return None not in row[SUM_COLUMNS] and not is_intact(row) and is_intact(flipped)
