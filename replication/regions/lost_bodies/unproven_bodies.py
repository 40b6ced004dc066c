"""Tells whether another region has named an object's bytes without proving that it has them.

A body, the bytes of an object, is stored once under its SHA-256 hash. A region (a cluster) that has
lost a body may fetch it back from a region with which it shares the object. But knowing the hash
must not be enough to get the bytes. So a region that replicates an object here must prove that it
has the body.

Releases up to 0.5.0 accepted an object without that proof if its body was here already. They noted
each such case in a *register*, a small named value that is replicated to all nodes. Those objects
may still exist, so `shared_bodies` calls `is_unproven` before it lets a region fetch a body. This
release only reads these registers, and writes none.
"""

from typing import TypedDict

from replication.log import registers


class Unproven(TypedDict):
    """The empty value of a register. Only the register's name, `REGION/SHA256`, matters."""


# Gives access to all registers of this kind. `read` returns None for a name without a register.
UNPROVEN = registers.Kind("unproven-body", Unproven)


def is_unproven(region: str, sha256: str) -> bool:
    """Return whether this hash was accepted from `region` without the bytes."""
    return UNPROVEN.read(f"{region}/{sha256}") is not None
