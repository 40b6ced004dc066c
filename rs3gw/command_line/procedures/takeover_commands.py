"""Implements `rs3gw takeover remove-files`, which deletes MinIO's files from a node's drives.

In a "takeover", a node starts on the drives of a stopped MinIO server and copies its objects into
the node's own format, beside MinIO's files. This command frees the space afterwards. It shows the
node's plan, asks for confirmation, starts the removal as a background job of the node through the
REST API, and follows that job. The docstring of `remove_files` is the command's help text. There,
"verified" means that a copy matches what MinIO has recorded, and "protected" that it has its
redundant copies.

`invocation` gives access to the running command. Its `show` prints a response as the command's
result: as JSON with `--json`, and otherwise through the given formatter. Its `tell` prints text for
people only. A `RemoteError` ends the command with its message.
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
    # Direct the following requests to the node of `--node`, or else to the node that answers.
    node_choice.choose()
    timeout_seconds = invocation.STALL_SECONDS
    api = invocation.api(seconds=timeout_seconds)
    plan = api.send("GET", REMOVAL)
    if dry_run:
        invocation.show(plan, takeover_views.removal_plan)
    # The obstacle is a sentence that says why the removal cannot start. It fails a dry run too.
    if plan["obstacle"]:
        raise RemoteError(plan["obstacle"])
    if dry_run:
        return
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
            invocation.local_node().work("removal", job["id"])
    return job


COMMANDS = (remove_files,)
