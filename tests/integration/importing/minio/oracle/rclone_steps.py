"""Runs `rclone sync` from a folder that changes between the runs."""

import os
import subprocess

from tests.faults.crash.client import SECRET_KEY
from tests.helpers.programs import program
from tests.integration.importing.minio.oracle import drawn_values
from tests.integration.importing.minio.oracle.minio_session import BUCKETS, DRIVES
from tests.integration.importing.minio.oracle.signed_requests import OPERATOR

FILE_NAMES = ("a.bin", "b.bin", "notes ä.txt", "photos/1.jpg", "photos/2.jpg")


def sync(session):
    """Change some files, and sync them to the bucket of this seed.

    If only the date of a file has changed, rclone copies its object onto itself. While a drive is
    away, MinIO may refuse that copy for lack of a write quorum; the history then goes on.
    """
    rng, folder = session.rng, session.minio.directory / "synced"
    bucket = session.synced_bucket = session.synced_bucket or rng.choice(BUCKETS)
    for name in FILE_NAMES:
        change = _change_file(rng, folder / name)
        session.note((bucket, f"synced/{name}"), f"rclone sync, after the file {change}")
        session.versions.setdefault((bucket, f"synced/{name}"), [])
    done = _run_rclone(session.minio, "sync", folder, f"old:{bucket}/synced")
    if done.returncode:
        assert "SlowDownWrite" in done.stderr, done.stderr
        session.note(DRIVES, f"MinIO refused a part of rclone sync: {done.stderr}")


def _change_file(rng, path):
    change = "was written"
    if path.exists():
        change = rng.choice([change, "was removed", "stayed as it was", *["got a new date"] * 3])
    if change == "was written":
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(rng.randbytes(drawn_values.draw_size(rng, 2)))
    if change == "was removed":
        path.unlink()
    elif change != "stayed as it was":
        os.utime(path, (date := rng.randrange(10**9, 15 * 10**8), date))
    return change


def _run_rclone(minio, *words):
    """Run rclone with a configuration of its own, which names only this MinIO."""
    config = minio.directory / "rclone.conf"
    config.write_text(
        f"[old]\ntype = s3\nprovider = Minio\nendpoint = {minio.url}\nno_check_bucket = true\n"
        f"access_key_id = {OPERATOR}\nsecret_access_key = {SECRET_KEY}\n"
    )
    options = ["--config", config, "--retries", "1", "--low-level-retries", "1"]
    # rclone fails if a default encryption gives an entity tag that is no MD5, unless told so.
    return subprocess.run(
        [program("rclone"), *options, "--ignore-checksum", *words],
        env={"HOME": str(minio.directory)},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
