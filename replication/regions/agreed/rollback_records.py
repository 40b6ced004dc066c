"""Stores that this region has gone back in time, until a paired region has sent what it has lost.

Meanwhile no node serves S3: any object, key or policy may be outdated.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.reports import Section
from replication.log import registers
from replication.log.writes.register_writes import write_local_register, write_register
from replication.log.writes.write_modes import wait_for_members
from rs3gw.common import cache

AUTHOR = "rollback"
REFUSAL = (
    "This region has gone back in time, as after a snapshot was put back, and is fetching what it "
    "has lost from {region}. Retry later."
)
WAY_OUT = "To serve the old data meanwhile, run `rs3gw regions pause {region}` on a node."


@dataclass(frozen=True, slots=True, kw_only=True)
class Rollback:
    """A loss that one node has learnt of from one paired region, and how far its repair is.

    Attributes:
        writer: The writer id under which it has lost changes.
        kept: For each of its writers that has lost own changes, the last one before those.
        asked_ms: When this region took the new identity by which it asks for them; 0 until then.
        resent_ms: When the other region was asked for the shared settings that are newer there.
        has_settings: Whether those have arrived, and with them all revocations.
        is_waived: Whether an operator has paused the region, which lets this one serve.
    """

    region: str
    node_id: str
    writer: int
    kept: Mapping[str, int] = field(default_factory=dict)
    asked_ms: int = 0
    resent_ms: int = 0
    has_settings: bool = False
    is_waived: bool = False

    @property
    def name(self) -> str:
        return f"{self.region}/{self.writer:x}"


def open_records() -> tuple[Rollback, ...]:
    return _read_all("")


@cache.cached_until_changed
def _read_all(_: str) -> tuple[Rollback, ...]:
    return tuple(ROLLBACKS.read_all().values())


def is_open(region: str) -> bool:
    return any(one.region == region for one in open_records())


def refusal() -> str:
    """Return why this site serves no clients; "" if it does. Every S3 request asks."""
    for one in _read_all(""):
        if not one.is_waived:
            return REFUSAL.format(region=one.region)
    return ""


def refusal_of_logins() -> str:
    """Return why logins and tokens are refused; "" once the revocations have arrived."""
    for one in open_records():
        if not (one.is_waived or one.has_settings):
            return f"{REFUSAL} {WAY_OUT}".format(region=one.region)
    return ""


def save_locally(record: Rollback) -> None:
    """Store a record on a node that may take no writes yet; `publish_local` replicates it."""
    write_local_register(ROLLBACKS, record.name, record, author=AUTHOR)


def publish_local() -> None:
    for local in _unpublished():
        write_register(ROLLBACKS, local.name, local.value, author=AUTHOR)


def save(record: Rollback) -> None:
    wait_for_members(write_register(ROLLBACKS, record.name, record, author=AUTHOR))


def close(record: Rollback) -> None:
    write_register(ROLLBACKS, record.name, None, author=AUTHOR)


def _for_members() -> list[Rollback]:
    return [one.value for one in _unpublished() if one.value] if open_records() else []


def _adopt(_node_id: str, told: list[Rollback]) -> None:
    for one in told:
        if ROLLBACKS.last_write(one.name) is None:
            save_locally(one)


ROLLBACKS = registers.Kind("rollback", Rollback, apply=registers.invalidate_cache)
_unpublished = ROLLBACKS.prepared(actor=0)
# A node that has found out must join again before it can write. Its members must not serve either.
SECTION = Section("rollbacks", list[Rollback], for_members=_for_members, on_arrival=_adopt)
