"""Parses `xl.meta`, the file in which a MinIO drive describes all versions of one object key.

The import from MinIO uses this module to read objects straight from the drives of a stopped MinIO.
`parse_records` splits a file into one undecoded `Record` for each version, and `parse_version`
decodes a record. Nothing here does any I/O.

MinIO cuts an object into blocks, and erasure-codes each block into data and parity "shards", one
for each drive of an "erasure set". Every drive of the set has a folder `BUCKET/KEY` with its own
`xl.meta`. This module reads format 1.3 of that file, which has these sections:

1. The signature `XL2 `, and four bytes for the file's format.
2. The "index", a MessagePack byte string. It contains the format number of the headers, the format
   number of the details, the number of versions, and then each version's header (its id and time)
   and details (how it is stored).
3. The lower 32 bits of the index's xxHash64, as a checksum.
4. Optionally one format byte, and a MessagePack map with the "inline" shards of small objects. The
   shards of larger objects are in separate files.

Some MessagePack is parsed by hand here. A value starts with a *type byte*. For a small number, that
byte is also the value, and for a small string or map it includes the length. Otherwise the value or
length follows in the next few bytes, whose count is called the *width*.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import Annotated, NamedTuple

import msgspec
from msgspec import Meta, Struct, field

from rs3gw.storage.core.checksums import crt
from rs3gw.storage.core.objects import NULL_VERSION

FILE_NAME = "xl.meta"
# The object `a` is in the folder `a`, and the object `a/` is in the folder `a__XLDIR__`.
FOLDER_SUFFIX = "__XLDIR__"
# The bytes before the index: the signature (4), the format (4), and the MessagePack header of
# the index, which is a type byte and the index's length (1 + 4).
START_BYTES = 13
# The format is a major and a minor number of 16 bits each, here 1.3.
_SIGNATURE, _FORMAT = b"XL2 ", b"\1\0\3\0"
# Format 1.0 in its two spellings, then 1.1 and 1.2.
_OLDER_FORMATS = (b"1   ", b"\1\0\0\0", b"\1\0\1\0", b"\1\0\2\0")
# A longer index counts as damage, so that a wrong length cannot cause a huge read.
_INDEX_BYTES_MAX = 64 * 2**20
# The checksum is a MessagePack number: the type byte 0xCE, and four bytes.
_CHECKSUM_BYTES = 5
# The highest known value of the two format numbers with which the index begins.
_FORMAT_NUMBER_MAX = 3
# MessagePack: the width of a number, by its type byte.
_NUMBER_WIDTHS = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8, 0xD0: 1, 0xD1: 2, 0xD2: 4, 0xD3: 8}
# MessagePack: the width of the length of a map or a string, by its type byte.
_LENGTH_WIDTHS = {0xDE: 2, 0xDF: 4, 0xD9: 1, 0xDA: 2, 0xDB: 4}
# MessagePack: the type byte of an array with a 32-bit length, and the value nil.
_ARRAY_32, _NIL = b"\xdd", b"\xc0"
# MessagePack: the type byte of a byte string with a 32-bit length, and of a 32-bit number.
_BYTES_32, _NUMBER_32 = b"\xc6", b"\xce"

# The decoder refuses values outside these limits.
_Id = Annotated[bytes, Meta(min_length=16, max_length=16)]
_Size = Annotated[int, Meta(ge=0, le=2**50)]
_Shards = Annotated[int, Meta(ge=0, le=32)]


class BadFormat(ValueError):
    """An `xl.meta` is damaged, or has a format that this module does not know."""


class OlderFormat(BadFormat):
    """An `xl.meta`, or a version in it, has the format of a MinIO release before 2022."""


class StoredObject(Struct, frozen=True):
    """One drive's description of how an object version is stored.

    The names in `field(name=...)` are MinIO's own names for the fields.

    Attributes:
        data_dir: The UUID that names the subfolder with the shard files `part.N`.
        data_shards: How many shards of a block are needed to rebuild the block.
        parity_shards: How many further shards each block has.
        block_bytes: The size of the blocks that are encoded one by one.
        shard_numbers: For each drive of the set in order, the number of its shard, counted from 1.
            MinIO's field `EcIndex` also claims to give this drive's shard. It is not read,
            because copying an object onto its own key changes `EcIndex` without moving any shard.
        stored_bytes: The size of all parts together, including the overhead of encryption.
        part_numbers, part_sizes: Parallel lists for the object's parts; see `parts`.
        internal: MinIO's private attributes, such as the object's encrypted data key.
        raw_headers: The HTTP headers, which stay undecoded until `headers` is called.
    """

    data_dir: _Id = field(name="DDir")
    data_shards: Annotated[int, Meta(ge=1, le=32)] = field(name="EcM")
    parity_shards: _Shards = field(name="EcN")
    block_bytes: Annotated[int, Meta(ge=1, le=2**26)] = field(name="EcBSize")
    shard_numbers: list[_Shards] = field(name="EcDist")
    stored_bytes: _Size = field(name="Size")
    part_numbers: list[Annotated[int, Meta(ge=0, le=2**31)]] | None = field(name="PartNums")
    part_sizes: list[_Size] | None = field(name="PartSizes")
    internal: dict[str, bytes] | None = field(name="MetaSys", default=None)
    raw_headers: msgspec.Raw = field(name="MetaUsr", default=msgspec.Raw(_NIL))

    def headers(self) -> dict[str, str]:
        """Return the version's HTTP headers, including its entity tag, or raise `BadFormat`.

        MinIO stores the bytes that a client sent. Text that is not UTF-8 is read as Latin-1, which
        is how rs3gw reads such a header in a request.
        """
        with suppress(msgspec.DecodeError, UnicodeDecodeError):
            return _decode_texts(self.raw_headers) or {}
        # The fast decoder has refused the map, so decode each string separately.
        try:
            texts = list(map(_as_text, _items_of_map(bytes(self.raw_headers))))
            names, values = texts[::2], texts[1::2]
            return dict(zip(names, values, strict=True))
        except msgspec.DecodeError as error:
            raise BadFormat(str(error)) from None

    @property
    def parts(self) -> list[tuple[int, int]]:
        """The number and the stored size of each part."""
        return list(zip(self.part_numbers or (), self.part_sizes or (), strict=False))


class _Marker(Struct, frozen=True):
    """The details of a delete marker."""

    internal: dict[str, bytes] | None = field(name="MetaSys", default=None)


class _Details(Struct, frozen=True):
    """The details of a version: an object, a delete marker, or an object in an older format."""

    stored: StoredObject | None = field(name="V2Obj", default=None)
    marker: _Marker | None = field(name="DelObj", default=None)
    older: msgspec.Raw = field(name="V1Obj", default=msgspec.Raw())


class _Header(Struct, array_like=True, frozen=True):
    """The leading fields of a version's header: the version id, and the time of the write."""

    id: _Id
    # Unix nanoseconds. MinIO's 64-bit number reaches up to the year 2262.
    modified_ns: Annotated[int, Meta(ge=0)]


class Record(NamedTuple):
    """One version in an `xl.meta`, not decoded yet. Drives that agree have the same `header`."""

    header: bytes
    details: bytes


@dataclass(frozen=True, slots=True)
class Version:
    """A version of a key.

    Attributes:
        stored: How the version's bytes are stored; None for a delete marker.
        internal: MinIO's own attributes, by their names in lower case and without the prefix
            `x-minio-internal-`.
    """

    version_id: str
    modified_ns: int
    stored: StoredObject | None
    internal: dict[str, bytes]

    @property
    def is_deleted(self) -> bool:
        """Whether the version is deleted and hidden from clients.

        This is not the same as a delete marker. MinIO keeps the record of a deleted version while
        the version still has to be deleted elsewhere: at a replica (the attribute `purgestatus`),
        or in a remote storage tier (the attribute `free-version`).
        """
        return "free-version" in self.internal or bool(self.internal.get("purgestatus"))


_decode_byte_strings = msgspec.msgpack.Decoder(list[bytes]).decode
_decode_header = msgspec.msgpack.Decoder(_Header).decode
_decode_details = msgspec.msgpack.Decoder(_Details).decode
_decode_inline = msgspec.msgpack.Decoder(dict[str, bytes]).decode
_decode_texts = msgspec.msgpack.Decoder(dict[str, str] | None).decode
_split_array = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode


def _items_of_map(packed: bytes) -> list[msgspec.Raw]:
    """Return a MessagePack map as the list `[key, value, key, value, ...]`, all undecoded.

    To get that list from the decoder, the map's header is replaced by the header of an array with
    twice as many elements. A small map has its number of pairs in the low four bits of its type
    byte.
    """
    type_byte = packed[0]
    width = _LENGTH_WIDTHS.get(type_byte, 0)
    pair_count = int.from_bytes(packed[1 : 1 + width]) if width else type_byte & 0x0F
    return _split_array(_as_array(2 * pair_count, packed[1 + width :]))


def _as_array(count: int, elements: bytes) -> bytes:
    """Put an array header before `count` MessagePack values that follow each other."""
    return _ARRAY_32 + count.to_bytes(4) + elements


def _as_text(string: msgspec.Raw) -> str:
    """Decode a MessagePack string as UTF-8, or as Latin-1 if it is not valid UTF-8."""
    packed = bytes(string)
    header_bytes = 1 + _LENGTH_WIDTHS.get(packed[0], 0)
    data = packed[header_bytes:]
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode("latin-1")


def key_of(folder: str) -> str:
    """Return the object key that belongs to a folder's path within a bucket."""
    return folder.removesuffix(FOLDER_SUFFIX) + "/" if folder.endswith(FOLDER_SUFFIX) else folder


def folder_of(key: str) -> str:
    """Return the path within a bucket of the folder that has an object key's `xl.meta`."""
    return key[:-1] + FOLDER_SUFFIX if key.endswith("/") else key


def id_text(raw: bytes) -> str:
    """Format 16 bytes as a UUID, like `str(UUID(bytes=raw))` but faster."""
    digits = raw.hex()
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


def index_end(start: bytes) -> int:
    """Return the offset at which the index and its checksum end, given the file's start.

    `start` must have at least `START_BYTES`. The result is how much of the file `parse_records`
    needs. An unknown format raises `BadFormat`.
    """
    signature, file_format, index_type_byte = start[:4], start[4:8], start[8:9]
    if signature == _SIGNATURE and file_format in _OLDER_FORMATS:
        raise OlderFormat
    is_known = (signature, file_format, index_type_byte) == (_SIGNATURE, _FORMAT, _BYTES_32)
    index_bytes = int.from_bytes(start[9:START_BYTES])
    if not is_known or index_bytes > _INDEX_BYTES_MAX:
        raise BadFormat("it is no xl.meta of format 1.3")
    return START_BYTES + index_bytes + _CHECKSUM_BYTES


def parse_records(data: bytes) -> list[Record]:
    """Return the version records in an `xl.meta`, the newest first, or raise `BadFormat`.

    The headers and details follow each other without an enclosing array. An array header is put
    before them, so that a single call of the decoder splits them all.
    """
    end = index_end(data)
    index = data[START_BYTES : end - _CHECKSUM_BYTES]
    # `crt` returns the checksum module of the library awscrt. The hash has eight bytes.
    checksum = _NUMBER_32 + crt().XXHash.compute_xxhash64(index)[4:]
    if data[end - _CHECKSUM_BYTES : end] != checksum:
        raise BadFormat("its checksum is wrong")
    # The index starts with two format numbers of one byte each, and the number of versions.
    if len(index) < 3 or max(index[:2]) > _FORMAT_NUMBER_MAX:
        raise BadFormat("its versions have a newer format")
    count_type_byte = index[2]
    # A small number has no width, because its type byte is the value.
    width = _NUMBER_WIDTHS.get(count_type_byte, 0)
    version_count = int.from_bytes(index[3 : 3 + width]) if width else count_type_byte
    # Each version takes at least one byte, so a higher count is damage.
    if version_count > len(index):
        raise BadFormat("it lacks versions")
    try:
        strings = _decode_byte_strings(_as_array(2 * version_count, index[3 + width :]))
    except msgspec.DecodeError as error:
        raise BadFormat(str(error)) from None
    headers, details = strings[::2], strings[1::2]
    return list(map(Record, headers, details, strict=False))


def identify(header: bytes) -> tuple[str, int]:
    """Return the version id and the time in nanoseconds from a record's header.

    An id of zeros is S3's version `null`. A damaged header raises `BadFormat`.
    """
    try:
        decoded = _decode_header(header)
    except msgspec.DecodeError as error:
        raise BadFormat(str(error)) from None
    version_id = id_text(decoded.id) if any(decoded.id) else NULL_VERSION
    return version_id, decoded.modified_ns


def parse_version(record: Record) -> Version:
    """Decode a record and check that its parts and shards are consistent, or raise `BadFormat`."""
    try:
        details = _decode_details(record.details)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadFormat(str(error)) from None
    stored = details.stored
    object_or_marker = stored or details.marker
    if object_or_marker is None:
        # `details.older` is non-empty if MinIO stored the version as a `V1Obj`.
        raise OlderFormat if details.older else BadFormat("a version has an unknown kind")
    if stored and sum(size for _, size in stored.parts) != stored.stored_bytes:
        raise BadFormat("the parts of a version do not add up to its size")
    if stored and not _numbers_each_shard_once(stored):
        raise BadFormat("a version does not say which drive has which shard")
    internal = {
        name.lower().removeprefix("x-minio-internal-"): value
        for name, value in (object_or_marker.internal or {}).items()
    }
    version_id, modified_ns = identify(record.header)
    return Version(version_id, modified_ns, stored, internal)


def _numbers_each_shard_once(stored: StoredObject) -> bool:
    """Return whether `shard_numbers` assigns each shard to exactly one drive."""
    count = stored.data_shards + stored.parity_shards
    return sorted(stored.shard_numbers) == list(range(1, count + 1))


def inline_shards(data: bytes) -> dict[str, bytes]:
    """Return the inline shards in a whole `xl.meta`; {} if there are none or they are damaged.

    To find a version's shard, look up its version id first, and then its `data_dir` as text.
    """
    try:
        # Skip the format byte that precedes the map.
        return _decode_inline(data[index_end(data) + 1 :])
    except msgspec.DecodeError, ValueError:
        return {}
