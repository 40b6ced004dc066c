"""Describes in sentences what a node has found out about its storage before it starts.

A starting node first examines its data directory, its database, its drives and its peers (the other
nodes), and collects the findings in an `Evidence`. The command `rs3gw check` prints the `facts` and
the `warnings` of this module. A node that starts to serve logs the warnings.

Several attributes of the evidence are string enums whose values are parts of sentences, such as
"is empty". That is why `f"The database {database.contents}."` gives a whole sentence.

A `Folder` is what was found in the data directory or on one drive. A drive that a node has claimed
for its objects is called a disk of that node. An "index" is the database's metadata of all objects,
of which the drives may have a backup.
"""

from collections.abc import Iterator

from rs3gw.common.units import format_bytes
from rs3gw.start.core.evidence import Contents, Database, Evidence, Folder, Reach
from rs3gw.storage.core.generations import Age


def facts(evidence: Evidence) -> list[tuple[str, str]]:
    """Return (label, sentence) pairs for the data directory, database, each drive and the peers."""
    return [
        ("data directory", _describe_folder(evidence.data_dir)),
        ("database", _describe_database(evidence.database)),
        *(("drive", _describe_folder(drive)) for drive in evidence.drives),
        ("peers", f"The node {evidence.peers}."),
    ]


def warnings(evidence: Evidence) -> Iterator[str]:
    """Yield the warnings about settings that let an existing node start, but endanger its data."""
    settings = evidence.settings
    # `unsafe_folder` is a ready-made warning that MinIO could erase a folder of the node, or "".
    if settings.unsafe_folder:
        yield settings.unsafe_folder
    # `other_volume` is the path of a folder that MinIO would use, and this node does not.
    if settings.other_volume:
        yield (
            f"MinIO's volume is at {settings.other_volume}, but this node keeps its data in "
            f"{evidence.data_dir.path}. A container needs a volume there."
        )


def _describe_folder(folder: Folder) -> str:
    """Return one sentence about a folder: why it cannot be examined, or what it contains."""
    # `reach` says whether the folder can be read, and `problem` is the operating system's error.
    if folder.reach is not Reach.PRESENT:
        problem = f" ({folder.problem})" if folder.problem else ""
        unknown = ", so its contents are unknown" if folder.is_unknown else ""
        return f"{folder.path} {folder.reach}{problem}{unknown}."
    return f"{folder.path} {'; '.join(_states_of(folder))}."


def _states_of(folder: Folder) -> Iterator[str]:
    """Yield the phrases that describe a readable folder: its owner, backup, age, space and lock."""
    # `node` names the node whose data directory this is, and `disk_of` the node whose disk it is.
    # A node's name is "" if it cannot be read. `rstrip` then removes the space before it.
    if folder.node is not None:
        yield f"has the node {folder.node}".rstrip()
    elif folder.disk_of is not None:
        region = " in another region" if folder.is_foreign else ""
        yield f"is a disk of the node {folder.disk_of}".rstrip() + region
    elif folder.trace:
        # A trace is a file which shows that an object store, such as MinIO, has used the folder.
        yield f"has data of {folder.trace.store}, such as {folder.trace.file}"
    elif folder.is_expected:
        # The node's list of disks has a disk at this path.
        yield "lacks the disk that belongs there, which may not be mounted"
    else:
        yield "has no data of a store"
    if folder.has_backup:
        yield "has a backup of an index"
    # `age` compares a generation number that is stamped on the folder with the number that the
    # database expects.
    if folder.age in (Age.OLDER, Age.NEWER):
        yield f"is {folder.age.name.lower()} than the database, and is read again"
    yield f"has {format_bytes(folder.free_bytes)} free" if folder.is_writable else "is read-only"
    # `holder` describes the running process that has locked the folder.
    if folder.holder:
        yield f"is in use ({folder.holder})"


def _describe_database(database: Database) -> str:
    """Describe whose rows the database has, its tables, and any newer index on the drives."""
    text = f"The database {database.contents}."
    # The tables are described only if the database has a node's rows: this node's (`OWN`), this
    # node's under an identity that it has since replaced (`FORMER`), or another node's (`FOREIGN`).
    if database.contents in {Contents.OWN, Contents.FORMER, Contents.FOREIGN}:
        text += f" Its tables are {database.tables}."
    # `newer_index` is a text such as "from 2026-01-02 03:04:05 UTC", or "".
    if database.newer_index:
        text += f" The drives have a newer index, {database.newer_index}."
    return text
