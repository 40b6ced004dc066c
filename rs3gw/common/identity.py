"""The name and writer id of this node, stored in the data directory.

The file and the database must agree on the writer id (`actor`). If they do not, a disk was copied
or a database restored, and writing under the old id would make peers ignore new changes as old
ones; so the start is refused, unless a member's database has a former id of this data directory.
"""

import json
from dataclasses import asdict, dataclass
from functools import lru_cache
from pathlib import Path

from django.conf import settings

from rs3gw.common import ids, path_checks, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.private_file import sync_directory, write_durably

FILE_NAME = "identity.json"
NEXT_SUFFIX = ".next"
# The file that lists the writer ids which this data directory has had before, one on each line.
FORMER_FILE_NAME = "former-writers"


class IdentityError(Rs3gwError):
    """The data directory, the settings and the database do not belong together."""

    code = "IdentityMismatch"


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """Name and writer id of this node.

    Attributes:
        node_id: The node's name, which survives a new disk.
        actor: Writer id of this data directory; low 8 bits are zero, for the shard.
    """

    node_id: str
    actor: int


def path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME


@process_state.resettable
@lru_cache(maxsize=1)
def load() -> Identity:
    """Return this node's identity.

    Raises:
        IdentityError: There is none yet, it cannot be read, or the configured name differs.
    """
    try:
        identity = Identity(**json.loads(path().read_text(encoding="utf-8")))
    except FileNotFoundError:
        raise IdentityError(
            f"{path()} does not exist: run `rs3gw init-node` for a new node"
        ) from None
    except (OSError, ValueError, TypeError) as error:
        raise IdentityError(f"{path()} cannot be read: {error}") from None
    wanted = settings.RS3GW_CLUSTER_NODE_ID
    if wanted and wanted != identity.node_id:
        raise IdentityError(
            f"RS3GW_CLUSTER_NODE_ID is {wanted}, but this node was {identity.node_id} at its first "
            f"start, and keeps its name: set RS3GW_CLUSTER_NODE_ID={identity.node_id}, or remove "
            f"the setting. A node named {wanted} needs a data directory of its own (RS3GW_DATA_DIR)"
        )
    return identity


_loaded_from: tuple[int, int] = (0, 0)


def refresh() -> None:
    """Reload the identity at its next use if another process has changed it."""
    global _loaded_from
    try:
        found = path().stat()
    except OSError:
        return
    mark = (found.st_ino, found.st_mtime_ns)
    if mark != _loaded_from:
        _loaded_from = mark
        load.cache_clear()


def propose(identity: Identity) -> None:
    """Store an identity that is about to replace the present one."""
    _write_durably(path().with_suffix(NEXT_SUFFIX), identity)


def load_proposed() -> Identity | None:
    """Return the identity that was to replace the present one, None when there is none."""
    try:
        return Identity(**json.loads(path().with_suffix(NEXT_SUFFIX).read_text(encoding="utf-8")))
    except FileNotFoundError, NotADirectoryError, ValueError, TypeError:
        return None


def adopt_proposed() -> None:
    """Make the proposed identity the present one."""
    path().with_suffix(NEXT_SUFFIX).replace(path())
    sync_directory(path().parent)
    load.cache_clear()


def former_actors() -> list[int]:
    """Return the writer ids that this data directory has replaced."""
    try:
        return list(map(int, path().with_name(FORMER_FILE_NAME).read_text("ascii").split()))
    except FileNotFoundError, NotADirectoryError, ValueError:
        return []


def record_former_actor(actor: int) -> None:
    """Add a writer id to the list of those that this data directory has replaced."""
    lines = (f"{former}\n" for former in (*former_actors(), actor))
    write_durably(path().with_name(FORMER_FILE_NAME), "".join(lines))


def ensure() -> Identity:
    """Return this node's identity, making it on the first start."""
    if not path_checks.exists(path()):
        node_id = settings.RS3GW_CLUSTER_NODE_ID or ids.new_node_id()
        write(Identity(node_id=node_id, actor=ids.new_actor()))
    return load()


def write(identity: Identity) -> None:
    _write_durably(path(), identity)
    load.cache_clear()


def _write_durably(target: Path, identity: Identity) -> None:
    write_durably(target, json.dumps(asdict(identity)))
