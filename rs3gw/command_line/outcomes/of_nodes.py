"""Declares what the commands for nodes, disks and repairs print after they have changed something.

Such a message is an `Outcome`. Its first text says what is true now, and its second text is printed
after "Next:". For example, `rs3gw maintenance end node-1` prints:

    node-1 is no longer under maintenance.
    Next: check the region with `rs3gw overview`.

`OUTCOMES`, at the end of this file, maps each command to its outcome, or to a function that builds
the outcome from the *facts*: one mapping with the command's arguments and the fields of its REST
response. If the function returns None, nothing was changed, and the ordinary output is printed.

Both texts are templates, in which `{name}` stands for the fact of that name. `{node}` is the node
that the command has acted on. A field of the response hides an argument of the same name, so each
argument is also available with a prefix, as in `{given_id}`.

An outcome can also have `details` (lines after the first text), `warnings` (of which empty ones are
left out), `to_copy` (lines after the second text), and `more_facts` (further values for the
templates). `format_cell` escapes a text for a terminal.
"""

from collections.abc import Callable

from rs3gw.command_line import shared_reports, takeover_views
from rs3gw.command_line.outcomes.outcome import Facts, Outcome, Outcomes
from rs3gw.command_line.printing import format_cell

_LIST_NODES = "see the members with `rs3gw nodes`."
_LIST_TOKENS = "see the other tokens with `rs3gw join-token list`."
_FOLLOW_DISKS = "follow the progress with `rs3gw disks`."
_FOLLOW_WORK = "follow it with `rs3gw work`."
_OVERVIEW = "check the region with `rs3gw overview`."
_CHECKLIST = "see what is left with `rs3gw checklist`."
_REVIEW_KEYS = "see the keys with `rs3gw takeover keys`."
_CONFIRMED = Outcome("{node_id} is confirmed.", _OVERVIEW)


def _new_join_token(new_token: Facts) -> Outcome:
    """Return the outcome of `join-token create`, with the commands by which a new node joins."""
    lines = [
        f"rs3gw setup {new_token['token']} --systemd",
        "Or, on a node that has its settings:",
        new_token["command"],
    ]
    if not new_token["approved"]:
        lines.append(
            f"Then approve the node here: rs3gw join-token approve {new_token['token_id']}"
        )
    return Outcome(
        "The token works once, until {expires_at}.",
        "on an empty machine, run:",
        to_copy=lines,
        warnings=[new_token.get("notice", "")],
    )


def _leave(facts: Facts) -> Outcome:
    """Return the outcome of `leave`: the node's departure is cancelled, under way, or finished."""
    if facts["cancel"]:
        return Outcome("{node} stays in its region.", _LIST_NODES)
    if facts["no_wait"]:
        return Outcome("{node} is leaving.", "see when it has left with `rs3gw nodes`.")
    return Outcome("{node} has left.", "stop its service, and turn the machine off.")


def _scrub(job: Facts) -> Outcome:
    """Return the outcome of `scrub`, which reads all of a node's files to find damage.

    With `--give-up-entries`, the command removes damaged index entries instead, and the outcome
    counts them.
    """
    if job["give_up_entries"]:
        return Outcome(
            "Damaged index entries that {node} has given up: {removed_entries}.",
            "write their objects again, or restore them from a backup.",
        )
    # `budget` is an optional sentence on how much of its daily allowance the regular
    # scrub has used.
    budget_sentence = job.get("budget")
    return Outcome(
        "The scrub of {node} is {state}: {done_bodies} of {total_bodies} files read, "
        "{damaged_bodies} damaged.",
        _OVERVIEW if job["state"] == "done" else _FOLLOW_WORK,
        details=[format_cell(budget_sentence)] if budget_sentence else [],
    )


def _rebalance(status: Facts) -> Outcome | None:
    """Return the outcome of `rebalance`, which moves objects to the nodes where they belong.

    With `--by-size`, the command switches the region (the cluster) to placing objects by the sizes
    of the nodes. The result is None if the response says that the region has not switched.
    """
    is_switch_requested = status["by_size"]
    if not is_switch_requested:
        return Outcome("The worker of {node} now checks where each object belongs.", _FOLLOW_WORK)
    has_switched = status["is_by_size"]
    if not has_switched:
        return None
    return Outcome(
        "Objects are placed by the size of the nodes, and move in the background.",
        _FOLLOW_WORK,
        # `obstacle` says why a region cannot switch. It is "" once the region has switched.
        warnings=[status["obstacle"]],
    )


def _repair(result: Facts) -> Outcome | None:
    """Return the outcome of `compare --repair`, or None for a comparison without `--repair`.

    If the argument `region` is given, the command has compared this region's objects with that
    region's, and the response is one job. Otherwise it has compared nodes of this region, and the
    response has one run for each other node. The full report is added only if differences remain.
    """
    if not result["repair"]:
        return None
    if result["region"]:
        repaired, differing = result["repaired"], result["differing"]
        unrepaired = result["left"]
        is_clean = result["state"] == "done" and not unrepaired
        report = shared_reports.region_comparison(result)
    else:
        runs = result["results"]
        repaired = sum(run["keys_repaired"] for run in runs)
        differing = sum(run["keys_differing"] for run in runs)
        is_clean = all(run["outcome"] in ("equal", "repaired") for run in runs)
        report = shared_reports.peer_comparisons(runs)
    return Outcome(
        "The comparison has repaired {repaired} of {differing} keys that differed.",
        "check the region with `rs3gw sync`." if is_clean else "run the command again.",
        details=[] if is_clean else list(report),
        more_facts={"repaired": repaired, "differing": differing},
    )


def _protection(change: Facts) -> Outcome:
    """Return the outcome of `protection set`, which sets how many disks or nodes may fail.

    With `--wait`, the command has waited until all objects have the copies or erasure-coded pieces
    that the new setting asks for, which the message calls their "final form".
    """
    if change["wait"]:
        return Outcome("All that was stored is in its final form.", _OVERVIEW)
    return Outcome(
        "The protection is set, and objects change in the background."
        if change["is_change"]
        else "Nothing was changed.",
        "see what may fail now with `rs3gw protection`.",
    )


def _reviewed_keys(sentence: str) -> Callable[[Facts], Outcome]:
    """Return a function that builds the outcome of a decision about access keys from MinIO.

    The outcome says `sentence`. Its next step depends on whether other keys still await a decision.
    The response counts two kinds of such keys: those `to_review` work although MinIO may have
    refused them, and those `held` were imported turned off although MinIO may have admitted them.
    """

    def outcome_of(review: Facts) -> Outcome:
        has_undecided_keys = review["to_review"] or review["held"]
        if has_undecided_keys:
            return Outcome(sentence, "decide about the other keys with `rs3gw takeover keys`.")
        return Outcome(sentence, _REVIEW_KEYS)

    return outcome_of


def _removed_node(removal: Facts) -> Outcome:
    """Return the outcome of `nodes remove`, with any remark on the region's remaining room."""
    room_sentence = removal.get("room")
    return Outcome(
        "{name} is removed.",
        "follow the rebuild of its copies with `rs3gw protection`.",
        details=[format_cell(room_sentence)] if room_sentence else [],
    )


OUTCOMES: Outcomes = {
    "checklist dismiss": Outcome("The checklist does without {item}.", _CHECKLIST),
    "checklist restore": Outcome("The checklist has {item} again.", _CHECKLIST),
    "maintenance start": Outcome(
        "Nothing is rebuilt for {node_id} until {ends_at}.",
        "when the node is back, run `rs3gw maintenance end {node_id}`.",
    ),
    "maintenance end": Outcome("{node_id} is no longer under maintenance.", _OVERVIEW),
    "join-token create": _new_join_token,
    "join-token approve": Outcome("The token {token_id} of {node_id} is {state}.", _LIST_NODES),
    "join-token refuse": Outcome("The token {token_id} of {node_id} is {state}.", _LIST_TOKENS),
    "join-token revoke": Outcome("The token {token_id} is {state}.", _LIST_TOKENS),
    "cluster-secret rotate": Outcome(
        "The nodes are switching to the secret {newest}.",
        "follow the switch with `rs3gw cluster-secret status`.",
    ),
    "leave": _leave,
    "nodes remove": _removed_node,
    # To confirm a restored or copied node is to let it replace the original.
    "confirm": lambda status: _CONFIRMED if status["is_confirmed"] else None,
    "confirmation confirm": _CONFIRMED,
    "disks add": Outcome("{node} uses the disk {path}, and moves objects to it.", _FOLLOW_DISKS),
    # The response is the job that drains the disk, so `{id}` would be the job's ID. `{given_id}` is
    # the disk as the user has named it, and `{disk}` is the disk as the job names it.
    "disks drain": Outcome(
        "{node} has started to move the objects off its disk {given_id}.",
        "when `rs3gw disks` shows it as drained, run `rs3gw disks remove {disk}`.",
    ),
    "disks replace": Outcome(
        "{node} has replaced its disk {given_id}, and fills the new one.", _FOLLOW_DISKS
    ),
    "disks remove": Outcome(
        "{node} no longer uses the disk {name}.", "see the other disks with `rs3gw disks`."
    ),
    "unknown-files delete": Outcome(
        "{node} deletes its unknown files in the background.",
        "see what is left with `rs3gw unknown-files`.",
    ),
    "scrub": _scrub,
    "rebalance": _rebalance,
    "compare": _repair,
    "protection set": _protection,
    # A rehearsal is a trial restore, in which the restored node checks its objects.
    "rehearsal stop": Outcome(
        "{node} does not check its objects now.",
        "see what it has found with `rs3gw rehearsal status`.",
    ),
    # A takeover imports the objects and access keys from the drives of a stopped MinIO.
    "takeover check": Outcome("The check has started.", "follow it with `rs3gw takeover`."),
    # Buckets can be `to_review` too, and this command makes them private.
    "takeover turn-off-keys": _reviewed_keys(
        "The keys that were to review are turned off, and such buckets are private."
    ),
    "takeover turn-on-keys": _reviewed_keys("The keys that were held are turned on."),
    "takeover keep-keys": _reviewed_keys("All keys and buckets stay as they are."),
    "takeover remove-files": lambda takeover: Outcome(
        "The removal of MinIO's files has ended.",
        "see the state of the takeover with `rs3gw takeover`.",
        details=list(takeover_views.files_left(takeover)),
    ),
}
