"""Reads the bytes of an object from MinIO's drives, even if some are missing or damaged.

When a node takes over a stopped MinIO, `drive_source` uses a `VersionReader` to read each object
version straight from MinIO's files, for the import or for a client.

An object consists of one or more parts. MinIO cuts each part into blocks, and encodes each block
into shards, one for each drive; any `k` of the shards give the block. Each drive has its shards of
part N in the file `part.N`, each shard after its checksum of 32 bytes:

    checksum | shard of block 0 | checksum | shard of block 1 | ...

A small object has the same bytes "inline", in its metadata file `xl.meta`. An encrypted part is a
sequence of packets, which MinIO encrypted before it cut the blocks.

`shard_decoding.decode` rebuilds each block, and skips missing and damaged shards. It notices damage
by comparing the `k` shards with one *spare* shard. If there is no spare, only a *strict* read
notices damage, by computing the shards' checksums, which is slow.

To *verify* an object is a separate check: all its bytes are compared with the entity tag or
checksum that MinIO saved for the whole object. The entry points differ in when they verify:

- `read` yields a range, and does not verify the object.
- `read_and_verify` yields the whole object, and verifies it on the way.
- `verify` only verifies the object.
- `verify_blocks` and then `read_again` serve a client that must get only verified bytes, even of a
  range. The first verifies the whole object, and the second yields the range.

Reads raise a `ValueError` if fewer than `k` shards of a block are left (`TooFewShards`), or if the
bytes are wrong (`Mismatch`).
"""

import math
import zlib
from array import array
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from rs3gw.importing.core import xl_meta
from rs3gw.importing.drives import drive_reads
from rs3gw.importing.drives.core import sealed_data, shard_decoding, verification
from rs3gw.importing.drives.core.highway_hash import DIGEST_BYTES
from rs3gw.importing.drives.core.sealed_data import PACKET_BYTES, PAYLOAD_BYTES
from rs3gw.importing.drives.core.shard_decoding import Shard
from rs3gw.importing.drives.core.stored_objects import OpenedObject
from rs3gw.importing.drives.core.verification import Comparison, Mismatch, Verdict
from rs3gw.importing.drives.volume import Found
from rs3gw.importing.objects.import_source import Pace

# The checksum of a shard in a file that contains only zeros.
_ZEROED_CHECKSUM = bytes(DIGEST_BYTES)


class _ShardDrive(NamedTuple):
    """One drive that has shards of the object.

    Attributes:
        number: Which shard of each block the drive has, counted from 0.
        folder: The folder with the drive's files `part.N`.
        inline: The content of the part if it is stored in `xl.meta`, or else None.
    """

    number: int
    drive: str
    folder: str
    inline: bytes | None

    def read(self, part: int, start: int, length: int) -> bytes:
        """Return a range of the file `part.N` with N = `part`; b"" if the drive fails or hangs."""
        if self.inline is not None:
            return self.inline[start : start + length]
        read_file = partial(self._read_file, part, start, length)
        return drive_reads.call_on_drive(self.drive, read_file) or b""

    def _read_file(self, part: int, start: int, length: int) -> bytes:
        with suppress(OSError), Path(self.folder, f"part.{part}").open("rb") as file:
            file.seek(start)
            return file.read(length)
        return b""


@dataclass(frozen=True)
class VersionReader:
    """Reads one object version.

    Attributes:
        opened: The version's metadata, and its encryption key if it has one. `opened.stored` is the
            layout on the drives: the number and stored size of each part, the size of a block, and
            `k` (`data_shards`).
        found: Where the version is. The lists `drives`, `folders` and `files` have one item per
            drive: the drive, the object's folder on it, and the content of that folder's `xl.meta`.
            `held.records` maps a drive's index in these lists to the version's undecoded entry in
            that drive's `xl.meta`.
    """

    opened: OpenedObject
    found: Found

    @property
    def is_verifiable(self) -> bool:
        """Whether `verify` would notice wrong bytes in this object."""
        # The setting says that MinIO's entity tags are not MD5s, and so prove nothing.
        has_random_etags = settings.RS3GW_MINIO_RANDOM_ETAGS
        return verification.is_verifiable(self.opened, has_random_etags=has_random_etags)

    def read(self, start: int, length: int, *, is_strict: bool) -> Iterator[bytes]:
        """Yield a range of the object's decrypted bytes.

        `is_strict` matters only for an unencrypted block without a spare shard. With `is_strict`,
        the shards' slow checksums are then checked. Without it, the caller must verify the bytes.
        """
        is_encrypted = bool(self.opened.object_key)
        # The offset of the present part in the object.
        part_offset = 0
        # `stored_bytes` is a part's size as stored, and `plain_bytes` is its size after decryption.
        for (part, stored_bytes), plain_bytes in zip(
            self.opened.stored.parts, self.opened.part_sizes, strict=True
        ):
            start_in_part = max(0, start - part_offset)
            end_in_part = min(plain_bytes, start + length - part_offset)
            if start_in_part < end_in_part and is_encrypted:
                yield from self._decrypt(part, stored_bytes, start_in_part, end_in_part)
            elif start_in_part < end_in_part:
                yield from self._read_stored(
                    part, stored_bytes, start_in_part, end_in_part, is_strict=is_strict
                )
            part_offset += plain_bytes

    def read_and_verify(self) -> Generator[bytes, None, Verdict]:
        """Yield the whole object while verifying it, and return the verdict.

        If MinIO saved nothing to compare with, that is no error. The read is then strict, and the
        verdict's `is_verified` is False.

        The last block is held back until the comparison has ended, so that a client never receives
        a complete response with bytes that contradict MinIO's entity tag or checksum.

        Raises:
            Mismatch: The bytes are not those that were written.
        """
        comparison = Comparison(self.opened, has_random_etags=settings.RS3GW_MINIO_RANDOM_ETAGS)
        part_offset, held_back = 0, b""
        for part_bytes in self.opened.part_sizes:
            comparison.begin_part()
            for block in self.read(part_offset, part_bytes, is_strict=not self.is_verifiable):
                comparison.update(block)
                if held_back:
                    yield held_back
                held_back = block
            part_offset += part_bytes
        verdict = comparison.finish()
        yield held_back
        return verdict

    def verify(self, pace: Pace = iter) -> Verdict:
        """Read the whole object, discard the bytes, and return the verdict or raise `Mismatch`.

        Args:
            pace: Wraps the stream of blocks to limit its speed. The default sets no limit.
        """
        # A `for` loop discards the value that a generator returns, so `blocks` saves it here.
        verdicts = []

        def blocks() -> Iterator[bytes]:
            verdicts.append((yield from self.read_and_verify()))

        for _ in pace(blocks()):
            pass
        return verdicts[0]

    def verify_blocks(self) -> Sequence[int]:
        """Verify a whole unencrypted object; return the CRC32 of each block for `read_again`.

        The object must not be empty. `read_and_verify` then yields exactly one item per block.
        """
        return array("I", map(zlib.crc32, self.read_and_verify()))

    def read_again(self, start: int, length: int, block_sums: Sequence[int]) -> Iterator[bytes]:
        """Yield a range of an object that `verify_blocks` has verified, checking each block again.

        A drive may have begun to return other bytes since then, which goes unnoticed without a
        spare shard. So each block is compared with its CRC32 in `block_sums`, the result of
        `verify_blocks`. That is many times faster than computing the shards' own checksums.

        Raises:
            Mismatch: A block differs from the verified one.
        """
        block_bytes, end = self.opened.stored.block_bytes, start + length
        # The offset of the present block in the object.
        block_offset = 0
        # The last block of each part may be shorter.
        block_sizes = (
            min(block_bytes, part_bytes - offset)
            for part_bytes in self.opened.part_sizes
            for offset in range(0, part_bytes, block_bytes)
        )
        for size, verified_crc in zip(block_sizes, block_sums, strict=True):
            overlaps_range = start < block_offset + size and block_offset < end
            if overlaps_range:
                block = b"".join(self.read(block_offset, size, is_strict=False))
                if zlib.crc32(block) != verified_crc:
                    raise Mismatch("its bytes have changed since they were verified")
                yield block[max(0, start - block_offset) : end - block_offset]
            block_offset += size

    def _decrypt(self, part: int, stored_bytes: int, start: int, end: int) -> Iterator[bytes]:
        """Yield the plain bytes from `start` to `end` of an encrypted part, packet by packet."""
        # A packet takes `PACKET_BYTES` as stored, and has `PAYLOAD_BYTES` of plain bytes.
        key, first_packet = self.opened.part_key(part), start // PAYLOAD_BYTES
        stored_end = min(stored_bytes, math.ceil(end / PAYLOAD_BYTES) * PACKET_BYTES)
        # The read need not be strict, because `open_packet` authenticates each packet.
        blocks = self._read_stored(
            part, stored_bytes, first_packet * PACKET_BYTES, stored_end, is_strict=False
        )
        for number, packet in enumerate(_rechunk(blocks, PACKET_BYTES), start=first_packet):
            packet_offset = number * PAYLOAD_BYTES
            yield sealed_data.open_packet(key, packet, number)[
                max(0, start - packet_offset) : end - packet_offset
            ]

    def _read_stored(
        self, part: int, stored_bytes: int, start: int, end: int, *, is_strict: bool
    ) -> Iterator[bytes]:
        """Yield the stored bytes from `start` to `end` of a part, rebuilding each block."""
        k, block_bytes = self.opened.stored.data_shards, self.opened.stored.block_bytes
        checksum_and_shard_bytes = DIGEST_BYTES + math.ceil(block_bytes / k)
        for block_offset in range(start - start % block_bytes, end, block_bytes):
            shard_bytes = math.ceil(min(block_bytes, stored_bytes - block_offset) / k)
            # Block number n has its checksum and shard at n * `checksum_and_shard_bytes` in a file.
            shards = self._read_shards(
                part, block_offset // block_bytes * checksum_and_shard_bytes, shard_bytes
            )
            block = shard_decoding.decode(shards, k, is_strict=is_strict)
            # Cut off what lies outside the range, and the padding that fills the last data shard.
            yield block[max(0, start - block_offset) : min(block_bytes, end - block_offset)]

    def _read_shards(self, part: int, file_offset: int, shard_bytes: int) -> Iterator[Shard]:
        """Read one block's shard at `file_offset` from each drive in turn, lazily."""
        for shard_drive in self._shard_drives:
            data = shard_drive.read(part, file_offset, DIGEST_BYTES + shard_bytes)
            # Skip a short read. Also skip a file that a crash has filled with zeros, because such
            # shards agree with each other, and would pass as a valid block of zeros.
            if len(data) == DIGEST_BYTES + shard_bytes and not data.startswith(_ZEROED_CHECKSUM):
                yield Shard(shard_drive.number, data[:DIGEST_BYTES], data[DIGEST_BYTES:])

    @cached_property
    def _shard_drives(self) -> list[_ShardDrive]:
        """The drives that have shards of this version, in the order of their shard numbers.

        The data shards thus come first, and need no decoding.
        """
        wanted_layout, drives_by_shard = self.opened.stored, {}
        # The name of the version's data folder: the subfolder that has its files `part.N`.
        data_dir = xl_meta.id_text(wanted_layout.data_dir)
        entries_by_drive = self.found.held.records
        for drive_index, entry in entries_by_drive.items():
            # A drive whose entry cannot be decoded is skipped, as if the drive were missing.
            with suppress(xl_meta.BadFormat):
                drive_layout = xl_meta.parse_version(entry).stored
                # A drive whose entry names another data folder has the shards of another write.
                if not drive_layout or drive_layout.data_dir != wanted_layout.data_dir:
                    continue
                # `shard_numbers` says which shard each drive has, counted from 1. A drive beyond
                # the end of that list has no shard.
                if drive_index < len(drive_layout.shard_numbers):
                    # Inline shards are filed under the version's ID, or else under its data folder.
                    inline_by_id = xl_meta.inline_shards(self.found.files[drive_index])
                    inline = inline_by_id.get(
                        self.opened.version.version_id, inline_by_id.get(data_dir)
                    )
                    folder = f"{self.found.folders[drive_index]}/{data_dir}"
                    number = drive_layout.shard_numbers[drive_index] - 1
                    drives_by_shard[number] = _ShardDrive(
                        number, self.found.drives[drive_index], folder, inline
                    )
        return [drives_by_shard[number] for number in sorted(drives_by_shard)]


def _rechunk(chunks: Iterable[bytes], size: int) -> Iterator[bytes]:
    """Regroup a stream of chunks into pieces of `size` bytes; the last piece may be shorter."""
    rest = b""
    for chunk in chunks:
        data = rest + chunk
        whole = len(data) - len(data) % size
        yield from (data[at : at + size] for at in range(0, whole, size))
        rest = data[whole:]
    if rest:
        yield rest
