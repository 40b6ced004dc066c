"""Takes MinIO's drives away, brings them back, and replaces them. Steps take a `Session`."""

import re
import shutil
from contextlib import suppress

from tests.helpers.servers import wait_until
from tests.integration.importing.minio.oracle.minio_session import BUCKETS, DRIVES

# MinIO writes this file on a new drive. When the drive is healed, the oldest release deletes the
# file, and the newest sets its field `Finished`, which is encoded as MessagePack.
HEALING_MARKER = ".minio.sys/buckets/.healing.bin"
FINISHED, UNFINISHED = b"\xa8Finished\xc3", b"\xa8Finished\xc2"
HEALED_LINE = re.compile(r"Healing of drive '.*' (?:is )?(finished|complete|incomplete|failed)")


def unplug(session):
    """Take drives from a stopped MinIO. A file in each place keeps it from creating a new one."""
    for drive in _drives(session, session.layout.drives_that_leave):
        drive.rename(drive.with_suffix(".away"))
        drive.touch()
        session.note(DRIVES, f"{drive.name} is away")


def plug_in(session):
    """Give a stopped MinIO the drives back that `unplug` has taken, as they were then."""
    for drive in session.minio.drives:
        if drive.is_file():
            drive.unlink()
            drive.with_suffix(".away").rename(drive)
            session.note(DRIVES, f"{drive.name} is back")


def empty_weak_drives(session):
    """Remove all objects from the weak drives of a stopped MinIO.

    The drives stay formatted, because MinIO takes ten seconds to notice one that is not.
    """
    for drive in _drives(session, session.layout.weak_drives):
        for bucket in BUCKETS:
            shutil.rmtree(drive / bucket), (drive / bucket).mkdir()
        session.note(DRIVES, f"{drive.name} has lost its objects")


def heal(session):
    session.mc(DRIVES, "admin heal --recursive --force --json old")


def replace_weak_drives(session):
    """Replace the weak drives of a stopped MinIO, let it heal them, and stop it again.

    Returns:
        The last content that was seen of each healing marker.
    """
    new_drives, markers = _drives(session, session.layout.weak_drives), {}
    for drive in new_drives:
        shutil.rmtree(drive), drive.mkdir()
        session.note(DRIVES, f"{drive.name} is replaced and healed")

    # Healing an object writes it to all new drives. The oldest release may report only the first.
    reports_awaited = 1 if session.layout.is_oldest else len(new_drives)

    def are_healed():
        for marker in (drive / HEALING_MARKER for drive in new_drives):
            with suppress(FileNotFoundError):
                markers[marker] = marker.read_bytes() or markers.get(marker, b"")
        results = HEALED_LINE.findall(session.minio.log_text())
        # If MinIO cannot heal an object, it retries that drive instead of going on to the next.
        return len(results) >= reports_awaited or {"failed", "incomplete"} & set(results)

    session.minio.launch()
    wait_until(are_healed, seconds=90, what="MinIO heals its new drives")
    session.minio.shut_down()
    return markers


def replace_and_half_heal(session):
    """Replace the weak drives of a stopped MinIO, and leave them as a kill during healing would.

    MinIO heals these few objects within 50 ms, which is too fast to kill it at a chosen point. So
    it finishes, and then the markers are put back and the last keys are removed again.
    """
    for marker, content in replace_weak_drives(session).items():
        marker.write_bytes(content.replace(FINISHED, UNFINISHED))
    for drive in _drives(session, session.layout.weak_drives):
        files = sorted(path for bucket in BUCKETS for path in (drive / bucket).rglob("xl.meta"))
        kept = int(len(files) * session.rng.uniform(0.1, 0.7))
        for path in files[kept:]:
            shutil.rmtree(path.parent, ignore_errors=True)
        session.note(DRIVES, f"{drive.name} has only {kept} of {len(files)} keys so far")


def _drives(session, places):
    return [session.minio.drives[place] for place in places]
