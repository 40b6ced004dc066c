"""Looks up the bodies that release 0.5.0 or earlier accepted from another region by hash alone.

A body, the bytes of an object, is stored once under its SHA-256 hash. Today another region must
prove that it has the bytes of an object that it replicates here. Release 0.5.0 accepted the object
without a proof if the bytes were here already, and recorded the doubt in a register, a small value
that is replicated to all nodes. Such an object may still exist, and it must not entitle its region
to fetch the bytes. This release only reads these registers, and writes none.
"""

from typing import TypedDict

from replication.log import registers


class Unproven(TypedDict):
    """The empty value of a register. Only the register's name, `REGION/SHA256`, matters."""


UNPROVEN = registers.Kind("unproven-body", Unproven)


def is_unproven(region: str, sha256: str) -> bool:
    """Return whether this hash was accepted from `region` without the bytes."""
    return UNPROVEN.read(f"{region}/{sha256}") is not None
