"""What refers to a body: versions, their parts, parts of uploads and `KeptBody` rows."""

from rs3gw.common import database
from rs3gw.storage.core import pieces

# The tables whose rows can refer to a body.
TABLES = (
    "storage.objectversion",
    "storage.partreference",
    "storage.uploadpart",
    "storage.keptbody",
)
# SQLite uses the partial index on sha256 only if a query repeats its condition word for word.
REFERENCES = (
    "SELECT sha256 FROM storage_objectversion WHERE sha256 {test} AND NOT (sha256 = '') "
    "UNION ALL SELECT sha256 FROM storage_partreference WHERE sha256 {test} "
    "UNION ALL SELECT sha256 FROM storage_uploadpart WHERE sha256 {test} "
    "UNION ALL SELECT sha256 FROM storage_keptbody WHERE sha256 {test}"
)
_OF_ONE = REFERENCES.format(test="= %s") + " LIMIT 1"


def is_referenced(name: str) -> bool:
    """Return whether anything on this node needs a body, given its hash or one of its files."""
    if database.fetch_one(_OF_ONE, (pieces.hash_of(name),) * 4) is not None:
        return True
    # A loss of power must not bring back an object whose body was deleted meanwhile.
    database.wait_for_local_sync()
    return False


def with_prefix(prefix: str) -> set[str]:
    """Return the hashes that begin so, and that something refers to."""
    span = prefix.ljust(64, "0"), prefix.ljust(64, "f")
    rows = database.fetch_all(REFERENCES.format(test="BETWEEN %s AND %s"), span * 4)
    return {row[0] for row in rows}
