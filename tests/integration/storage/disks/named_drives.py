"""Puts each folder on a drive of its own, which has a model and a serial number."""

import zlib

from rs3gw.storage.core.drives import Drive
from rs3gw.storage.disks.shared_space import Space


def drive_at(path):
    serial = f"Z{zlib.crc32(str(path).encode()):08X}"
    return Drive(key=serial, device=f"/dev/sd{str(path)[-1]}", model="EXAMPLE 4000", serial=serial)


def own_drive(path):
    """Replaces `space_at`."""
    return Space(zlib.crc32(str(path).encode()), drives=(drive_at(path),))
