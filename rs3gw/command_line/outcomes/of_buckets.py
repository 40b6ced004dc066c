"""Declares what the commands for buckets, imports, jobs, backups and the configuration print.

After a command has changed something, it tells the person at the terminal what is true now and what
to do next. That message is an `Outcome`, whose first two arguments are these two texts:

    Deleted the bucket photos.
    Next: see the others with `rs3gw buckets`.

Both texts are templates, which are filled in later from the *facts*: one dictionary with the
command's arguments and the fields of its REST response. An outcome's `more_facts` add to the facts
or override them. Its `details` and `warnings` are printed between the two texts, except for empty
warnings.

`OUTCOMES`, at the end of the file, maps each command to its outcome. If the wording depends on the
facts, the command maps to a function that takes the facts and returns the outcome.
"""

from collections.abc import Callable

from rs3gw.command_line.for_people import table
from rs3gw.command_line.outcomes.outcome import Facts, Outcome, Outcomes
from rs3gw.command_line.printing import format_cell

_FOLLOW_JOB = "follow it with `rs3gw jobs show {name}`."
_FOLLOW_IMPORT = "follow it with `rs3gw imports show {bucket}`."
_LIST_CLASSES = "see what each class holds with `rs3gw storage-classes`."
_LIST_CONFLICTS = "see the other conflicts with `rs3gw conflicts`."
_BACKUP_STATUS = "see the backups with `rs3gw backup status`."


def _history(history: Facts) -> Outcome:
    """Return the outcome of `buckets keep-history`: for how many days old versions are kept."""
    return Outcome(
        "The bucket {name} keeps its old versions for {days} days."
        if history["days"]
        else "The bucket {name} keeps no history any more.",
        "see the setting with `rs3gw buckets history {name}`.",
    )


def _storage_class(storage_class: Facts) -> Outcome:
    """Return the outcome of `storage-classes change`: where the class's objects are now kept.

    A storage class moves objects to an external S3 endpoint. `brings_back` is the class's setting
    that moves them back to the nodes.
    """
    return Outcome(
        "The objects of the storage class {name} now return to the nodes."
        if storage_class["brings_back"]
        else "The storage class {name} keeps its objects at {endpoint}.",
        _LIST_CLASSES,
    )


def _state_of(job: Facts) -> Facts:
    """Return the `more_facts` that fill in the placeholder `{state}` of a job.

    A job can end in the state `done` without having achieved its aim. The job's field `outcome`
    (unrelated to the class `Outcome`) then says how it has ended, and is shown as the state.
    """
    ending = job.get("outcome") or "complete"
    return {"state": job["state"] if ending == "complete" else ending.replace("_", " ")}


def _job(job: Facts) -> Outcome:
    """Return the outcome of starting, pausing, resuming or cancelling a job."""
    is_paused = job["state"] == "paused"
    return Outcome(
        "The job {name} is {state}.",
        "to go on, run `rs3gw jobs resume {name}`." if is_paused else _FOLLOW_JOB,
        warnings=[job.get("last_error") or ""],
        more_facts=_state_of(job),
    )


def _import(job: Facts) -> Outcome:
    """Return the outcome of starting, pausing, resuming, cancelling or finishing an import.

    The fact `region` is the name of the store from which the bucket is imported.
    """
    is_paused = job["state"] == "paused"
    return Outcome(
        "The import of {bucket} from {region} is {state}.",
        "to go on, run `rs3gw imports resume {bucket}`." if is_paused else _FOLLOW_IMPORT,
        # `format_cell` turns a value into one printable line.
        details=[format_cell(job["advice"])] if job["advice"] else [],
        warnings=[job["last_error"]],
        more_facts=_state_of(job),
    )


def _minio_import(report: Facts) -> Outcome:
    """Return the outcome of `imports start-minio`.

    The report has an item for each thing that was found in MinIO, such as a bucket or a user. The
    message counts the items by result, and lists those that were skipped or have notes.
    """
    results = [item["result"] for item in report["items"]]
    noted = [item for item in report["items"] if item["notes"] or item["result"] == "skipped"]
    return Outcome(
        "Imported from MinIO: {new} new, {exists} here already, {skipped} skipped.",
        "follow the copies with `rs3gw imports`.",
        details=list(table(noted, ("name", "kind", "result", "notes"))) if noted else [],
        more_facts={result: results.count(result) for result in ("new", "exists", "skipped")},
    )


def _resolved_conflicts(result: Facts) -> Outcome:
    """Return the outcome of `conflicts resolve`, for one named conflict or for a whole bucket.

    A conflict consists of concurrent writes to the same object key. Resolving it chooses the write
    that stays, `kept_write`.
    """
    # `conflict` is the command's argument, which is "" if no single conflict was named.
    if result["conflict"]:
        return Outcome("{bucket}/{key} is the write {kept_write} now.", _LIST_CONFLICTS)
    return Outcome(
        "Conflicts in {bucket} that were settled: {done}.",
        "run the command again, because more are waiting."
        if result["has_more"]
        else _LIST_CONFLICTS,
        warnings=[
            f"{failure['key']} is not settled: {failure['reason']}" for failure in result["failed"]
        ],
    )


def _backup_outcome_builder(sentence_start: str) -> Callable[[Facts], Outcome]:
    """Return a function that builds the outcome of a command that starts a backup on each node.

    `sentence_start` is the text before the word "backup" or "new backup". For example, "The" may
    become "The new backup is not complete." Each node's problem and notes become warnings.
    """

    def outcome(backups: Facts) -> Outcome:
        nodes = backups["nodes"]
        are_all_done = all(node["state"] == "done" and not node["problem"] for node in nodes)
        files = [node["last_file"] for node in nodes]
        # `no_wait` is the command's option to return before the work has ended.
        if backups["no_wait"]:
            sentence_end = "backup is made in the background"
        elif nodes and are_all_done:
            # `{files}` is a placeholder, which is later filled in from `more_facts`.
            sentence_end = "new backup is written and checked: {files}"
        else:
            sentence_end = "new backup is not complete"
        return Outcome(
            f"{sentence_start} {sentence_end}.",
            _BACKUP_STATUS,
            warnings=[
                f"{node['node_id']}: {text}"
                for node in nodes
                for text in (node["problem"], *node["notes"])
                if text
            ],
            more_facts={"files": files},
        )

    return outcome


def _restored_objects(job: Facts) -> Outcome:
    """Return the outcome of `backup restore-objects`.

    The job's `sample` lists some of the keys that had a problem. Each of them becomes a warning.
    """
    if job["no_wait"]:
        return Outcome("The restore into {bucket} has started.", _FOLLOW_JOB)
    return Outcome(
        "Objects restored: {sent_objects}.",
        "list them with `rs3gw buckets find {bucket}`.",
        details=[format_cell(job["explanation"])] if job["explanation"] else [],
        warnings=[f"{problem['key']}: {problem['cause']}" for problem in job["sample"]],
    )


def _applied_configuration(applied: Facts) -> Outcome:
    """Return the outcome of `config apply`, with the number of changes."""
    return Outcome(
        "Changes that were applied: {count}.",
        "check the region with `rs3gw overview`.",
        more_facts={"count": len(applied["changes"])},
    )


OUTCOMES: Outcomes = {
    "buckets create": Outcome(
        "Created the bucket {name} for {owner}.",
        "make an access key for a client with `rs3gw keys create {owner}`.",
    ),
    "buckets delete": Outcome("Deleted the bucket {name}.", "see the others with `rs3gw buckets`."),
    "buckets keep-history": _history,
    "buckets restore": Outcome("The restore of {bucket} has started.", _FOLLOW_JOB),
    "storage-classes create": Outcome(
        "The storage class {name} keeps its objects in {bucket} at {endpoint}.",
        "name the class in a transition of a bucket's lifecycle rules.",
    ),
    "storage-classes change": _storage_class,
    "storage-classes delete": Outcome("Removed the storage class {name}.", _LIST_CLASSES),
    # A node that was restored from a backup only reads from the endpoint until it is confirmed.
    "storage-classes confirm-restore": Outcome(
        "The restored node now writes and deletes at the endpoint of {name}.", _LIST_CLASSES
    ),
    **{f"jobs {step}": _job for step in ("start", "pause", "resume", "cancel")},
    **{f"imports {step}": _import for step in ("start", "pause", "resume", "cancel", "finish")},
    "imports start-minio": _minio_import,
    "conflicts dismiss": Outcome(
        "Closed the conflict, and {bucket}/{key} stays as it is.", _LIST_CONFLICTS
    ),
    "conflicts resolve": _resolved_conflicts,
    "backup schedule": _backup_outcome_builder("The schedule {name} is saved, and its"),
    "backup now": _backup_outcome_builder("The"),
    # If a region runs twice, such as the original and a restored copy, each is an "instance".
    "backup take-over": _backup_outcome_builder(
        "This instance has taken over the schedule {name}, and its"
    ),
    "backup stop": Outcome(
        "Running backups stop, and the next ones come as scheduled.", _BACKUP_STATUS
    ),
    "backup unschedule": Outcome(
        "Removed the schedule {name}, whose backups stay.",
        "make a new one with `rs3gw backup schedule DESTINATION`.",
    ),
    "backup accept-losses": Outcome(
        "The damaged or missing backups raise no alert any more.",
        "make a whole backup with `rs3gw backup now`.",
    ),
    "backup restore-objects": _restored_objects,
    "config apply": _applied_configuration,
}
