"""`manage.py` of a node with a deliberate fault, which the campaign must catch.

python tests/faults/crash/broken_manage.py FAULT serve --init
"""

import os
import sys
import threading
import time

WINDOW_SECONDS = 0.01


def row_before_body():
    """The row that names a body is committed before the body has its name."""
    from replication.log.writes import object_writes
    from rs3gw.storage.disks import blobs

    install, put = blobs.StagedBody.install, object_writes.put_object
    thread = threading.local()

    def install_later(body, **_):
        if not getattr(thread, "is_putting", False):
            install(body)

    def put_object(*, body, **rest):
        thread.is_putting = True
        try:
            entry = put(body=body, **rest)
        finally:
            thread.is_putting = False
        time.sleep(WINDOW_SECONDS)
        install(body)
        return entry

    blobs.StagedBody.install = install_later
    object_writes.put_object = put_object


def answer_before_commit():
    """The client of an object's change is answered before the transaction is durable."""
    from django.db import transaction

    from rs3gw.storage import commit
    from rs3gw.storage.core.objects import Entry

    def commit_group(group):
        with transaction.atomic():
            for job in list(group):
                try:
                    with transaction.atomic():
                        job.result = job.context.run(job.change)
                except Exception as error:
                    job.error = error
                # Buckets and uploads are read back at once; the fault would show without any crash.
                if isinstance(job.result, tuple) and isinstance(job.result[0], Entry):
                    group.remove(job)
                    job.done.release()
            time.sleep(WINDOW_SECONDS / 5)

    commit._commit_group = commit_group


def event_apart():
    """The event is written in a transaction of its own, after that of its change."""
    from replication.log import event_log
    from rs3gw.storage import commit

    append, run = event_log.append, commit.run
    waiting = []

    def run_and_append(change, **options):
        result = run(change, **options)
        time.sleep(WINDOW_SECONDS)
        while waiting:
            event, places = waiting.pop()
            run(lambda event=event, places=places: append(event, **places))
        return result

    event_log.append = lambda event, **places: waiting.append((event, places))
    commit.run = run_and_append


def body_in_place():
    """A body is written where it will be read, not to a temporary file that is renamed."""
    from rs3gw.storage.disks import blobs, body_locations

    stage = blobs._stage_file

    def stage_file(*args, **named):
        staged = stage(*args, **named)
        data = staged.temporary.read_bytes()
        target = blobs.file_path(staged.sha256_hex)
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("wb", buffering=0) as file:
            for start in range(0, len(data), 65536):
                file.write(data[start : start + 65536])
                time.sleep(WINDOW_SECONDS / 10)
        staged.discard()
        body_locations.record_if_present(staged.folder, staged.sha256_hex)
        return staged

    blobs._stage_file = stage_file


def never_syncs():
    """Commits are acknowledged without a sync."""
    os.fdatasync = lambda _: None


def reads_before_the_sync():
    """Clients can read commits that are not synced yet."""
    from rs3gw.common.sqlite.base import DatabaseWrapper

    DatabaseWrapper.wait_for_sync = lambda *_, **__: None


# Only a loss of power shows these.
UNSYNCED = {"never-syncs": never_syncs, "reads-before-the-sync": reads_before_the_sync}
MUTANTS = {
    function.__name__.replace("_", "-"): function
    for function in (row_before_body, answer_before_commit, event_apart, body_in_place)
}


def _break_when_it_serves(fault):
    from rs3gw.server.http import HttpServer

    start = HttpServer.start

    def broken_start(self, process):
        fault()
        start(self, process)

    HttpServer.start = broken_start


def main():
    """Break what the first word names, and run the rest as a management command."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    import django

    django.setup()
    _break_when_it_serves((MUTANTS | UNSYNCED)[sys.argv[1]])
    from django.core.management import execute_from_command_line

    execute_from_command_line([sys.argv[0], *sys.argv[2:]])


if __name__ == "__main__":
    main()
