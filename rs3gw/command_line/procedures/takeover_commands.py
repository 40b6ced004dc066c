"""Implements `rs3gw takeover remove-files`, which deletes MinIO's files from a node's drives.

In a "takeover", a node starts on the drives of a stopped MinIO server and copies its objects into
the node's own format, beside MinIO's files. This command frees the space afterwards. It removes
only the files of objects whose copies are "verified" (they match the checksums that MinIO has
recorded) and "protected" (they are stored with the redundancy that the operator has asked for).

The command is a client of the node's REST API. It shows what the node plans to remove, asks for
confirmation, starts the removal as a background job on the node, and shows the job's progress.

The module `invocation` gives access to the running command: its API client and its output. Raising
`RemoteError` ends the command with the error's message.
"""

from collections.abc import Mapping
from typing import Any

from rs3gw.command_line import invocation, takeover_views
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.declaring import YES, flag, procedure
from rs3gw.command_line.node_owned import node_choice
from rs3gw.command_line.procedures.repair_commands import HEALING_JOBS

# The REST route of the removal: GET returns the plan, and POST starts the job. The job then appears
# under the route `HEALING_JOBS`, like the node's repair jobs.
REMOVAL = "/api/takeover/remove-files/"


# `procedure` declares the command with its options. `YES` is `--yes`, which skips the question, and
# `NODE` is `--node`. The function's docstring is the command's help text.
@procedure(
    "takeover remove-files",
    flag("--dry-run", "Only show what would be removed."),
    YES,
    node_choice.NODE,
)
def remove_files(*, dry_run: bool, yes: bool) -> None:
    """Remove the files of MinIO whose objects are verified and protected here.

    The command first shows what it will remove, and at its end names what it has left. Ctrl-C
    pauses the removal, and the same command resumes it. MinIO cannot be used afterwards.
    """
    # Send all following requests to one node: the node that `--node` names, or else the node at the
    # command's address. Behind a load balancer this fails unless `--node` is given.
    node_choice.choose()
    # Wait as long for a response as for a job that makes no progress.
    timeout_seconds = invocation.STALL_SECONDS
    api = invocation.api(seconds=timeout_seconds)
    plan = api.send("GET", REMOVAL)
    if dry_run:
        # `show` prints the command's result: as JSON with `--json`, or else through the formatter.
        invocation.show(plan, takeover_views.removal_plan)
    # The obstacle is a sentence that says why the removal cannot start. It fails a dry run too.
    if plan["obstacle"]:
        raise RemoteError(plan["obstacle"])
    if dry_run:
        return
    # Here the plan is not the result, so it goes through `tell`, which is silent with `--json`.
    invocation.tell(takeover_views.removal_plan(plan))
    if not yes:
        # This raises `RemoteError` unless the person agrees.
        invocation.ask("Remove these files for good?")
    started_job = api.send("POST", REMOVAL, body={})
    job_path = f"{HEALING_JOBS}{started_job['id']}/"
    try:
        job = _follow(job_path)
    except KeyboardInterrupt:
        api.send("POST", f"{job_path}pause/", body={})
        raise RemoteError("The removal is paused. Run the command again to go on.") from None
    if job["state"] != "done":
        raise RemoteError(f"The removal is {job['state']}. Run the command again to go on.")
    # The result of the command is the list of MinIO's files that remain on the drives.
    invocation.show(api.send("GET", "/api/takeover/"), takeover_views.files_left)
    # A job that is done has an error if it could not remove some files.
    if job["last_error"]:
        raise RemoteError(job["last_error"])


def _follow(job_path: str) -> Mapping[str, Any]:
    """Show the removal job's progress until the job stops running, and return its last state.

    If the command runs on the node's machine, this process also works on the job. So a command that
    runs as root can delete files that the node's user may not delete.
    """
    shown_line, job = "", {}
    # `follow` polls the job again and again. It raises `RemoteError` if the job makes no progress.
    for job in invocation.follow(job_path):
        line = takeover_views.removal_progress(job)
        if line != shown_line:
            invocation.progress([line])
            shown_line = line
        if job["state"] != "running":
            break
        if node_choice.is_this_machine():
            # Work on the job in this process, in addition to the node's own worker.
            invocation.local_node().work("removal", job["id"])
    return job


COMMANDS = (remove_files,)
