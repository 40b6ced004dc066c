"""Declares what the commands for nodes, disks and repairs print after they have changed something.

The table `OUTCOMES`, at the end of this file, maps each command to its message. For example:

    "maintenance end": Outcome("{node_id} is no longer under maintenance.", _OVERVIEW)

makes `rs3gw maintenance end node-1` print:

    node-1 is no longer under maintenance.
    Next: check the region with `rs3gw overview`.

So an `Outcome` takes two templates: what is true now, and the next step. Their placeholders are
filled from the *facts*, one mapping with the command's arguments and the fields of its REST
response. `{node}` is the node that the command has acted on, and a region is a cluster of nodes.

Where the message depends on the facts, the table has a function that builds the `Outcome` from
them. If the function returns None, the command prints its ordinary output instead.
"""

from collections.abc import Callable

from rs3gw.command_line import shared_reports, takeover_views
from rs3gw.command_line.outcomes.outcome import Facts, Outcome, Outcomes
from rs3gw.command_line.printing import format_cell

# Next steps, which are printed after "Next:".
_LIST_NODES = "see the members with `rs3gw nodes`."
_LIST_TOKENS = "see the other tokens with `rs3gw join-token list`."
_FOLLOW_DISKS = "follow the progress with `rs3gw disks`."
_FOLLOW_WORK = "follow it with `rs3gw work`."
_OVERVIEW = "check the region with `rs3gw overview`."
_CHECKLIST = "see what is left with `rs3gw checklist`."
_REVIEW_KEYS = "see the keys with `rs3gw takeover keys`."
# The outcome of both `confirm` and `confirmation confirm`.
_CONFIRMED = Outcome("{node_id} is confirmed.", _OVERVIEW)


def _join_token_outcome(facts: Facts) -> Outcome:
    """Return the outcome of `join-token create`, with the commands by which a new node joins."""
    lines = [
        f"rs3gw setup {facts['token']} --systemd",
        "Or, on a node that has its settings:",
        facts["command"],
    ]
    if not facts["approved"]:
        lines.append(f"Then approve the node here: rs3gw join-token approve {facts['token_id']}")
    return Outcome(
        "The token works once, until {expires_at}.",
        "on an empty machine, run:",
        # These lines are printed below the next step. An empty warning is not printed.
        to_copy=lines,
        warnings=[facts.get("notice", "")],
    )


def _leave_outcome(facts: Facts) -> Outcome:
    """Return the outcome of `leave`, which waits for the node to leave its region.

    The options `--cancel` and `--no-wait` each have their own message.
    """
    if facts["cancel"]:
        return Outcome("{node} stays in its region.", _LIST_NODES)
    if facts["no_wait"]:
        return Outcome("{node} is leaving.", "see when it has left with `rs3gw nodes`.")
    return Outcome("{node} has left.", "stop its service, and turn the machine off.")


def _scrub_outcome(facts: Facts) -> Outcome:
    """Return the outcome of `scrub`, which reads all of a node's files to find damage.

    With `--give-up-entries`, the command does not scrub. It removes the damaged entries of the
    object index (the objects' metadata) of which no node has a good copy.
    """
    if facts["give_up_entries"]:
        return Outcome(
            "Damaged index entries that {node} has given up: {removed_entries}.",
            "write their objects again, or restore them from a backup.",
        )
    # The response is the scrub job. Its optional `budget` is a sentence on how much of its daily
    # allowance the regular scrub has used.
    budget_sentence = facts.get("budget")
    return Outcome(
        "The scrub of {node} is {state}: {done_bodies} of {total_bodies} files read, "
        "{damaged_bodies} damaged.",
        _OVERVIEW if facts["state"] == "done" else _FOLLOW_WORK,
        # `details` are lines below the first text. `format_cell` escapes control characters.
        details=[format_cell(budget_sentence)] if budget_sentence else [],
    )


def _rebalance_outcome(facts: Facts) -> Outcome | None:
    """Return the outcome of `rebalance`, which moves objects to the nodes where they belong.

    With `--by-size`, the command switches the region to placing objects by the sizes
    of the nodes. The result is None if the response's `is_by_size` shows no such switch.
    """
    is_switch_requested = facts["by_size"]
    if not is_switch_requested:
        return Outcome("The worker of {node} now checks where each object belongs.", _FOLLOW_WORK)
    has_switched = facts["is_by_size"]
    if not has_switched:
        return None
    return Outcome(
        "Objects are placed by the size of the nodes, and move in the background.",
        _FOLLOW_WORK,
        # `obstacle` says why a region cannot switch. It is "" once the region has switched.
        warnings=[facts["obstacle"]],
    )


def _compare_outcome(facts: Facts) -> Outcome | None:
    """Return the outcome of `compare --repair`, or None for a comparison without `--repair`.

    The response depends on what was compared:

    - With `--region`, this region and another region. The response is one job.
    - Otherwise, the nodes of this region. The response's `results` has a run for each other node.

    The full report is printed only if the comparison is unfinished or differences remain.
    """
    if not facts["repair"]:
        return None
    if facts["region"]:
        repaired, differing = facts["repaired"], facts["differing"]
        unrepaired = facts["left"]
        is_clean = facts["state"] == "done" and not unrepaired
        report = shared_reports.region_comparison(facts)
    else:
        runs = facts["results"]
        repaired = sum(run["keys_repaired"] for run in runs)
        differing = sum(run["keys_differing"] for run in runs)
        is_clean = all(run["outcome"] in ("equal", "repaired") for run in runs)
        report = shared_reports.peer_comparisons(runs)
    return Outcome(
        "The comparison has repaired {repaired} of {differing} keys that differed.",
        "check the region with `rs3gw sync`." if is_clean else "run the command again.",
        details=[] if is_clean else list(report),
        # These values fill the placeholders above.
        more_facts={"repaired": repaired, "differing": differing},
    )


def _protection_outcome(facts: Facts) -> Outcome:
    """Return the outcome of `protection set`, which sets how many disks or nodes may fail.

    With `--wait`, the command has waited until all objects have the copies or erasure-coded pieces
    that the new setting asks for, which the message calls their "final form".
    """
    if facts["wait"]:
        return Outcome("All that was stored is in its final form.", _OVERVIEW)
    return Outcome(
        "The protection is set, and objects change in the background."
        if facts["is_change"]
        else "Nothing was changed.",
        "see what may fail now with `rs3gw protection`.",
    )


def _key_decision_builder(sentence: str) -> Callable[[Facts], Outcome]:
    """Return a function that builds the outcome of a decision about access keys from MinIO.

    A takeover imports the access keys of a MinIO. Where it cannot tell whether MinIO accepted a
    key, the operator must decide. The response counts the keys that still await a decision:

    - `to_review`: keys that are turned on here, although MinIO may have refused them.
    - `held`: keys that are turned off here, although MinIO may have accepted them.

    Args:
        sentence: The outcome's first text, which says what the operator has decided.
    """

    def build_outcome(facts: Facts) -> Outcome:
        has_undecided_keys = facts["to_review"] or facts["held"]
        if has_undecided_keys:
            return Outcome(sentence, "decide about the other keys with `rs3gw takeover keys`.")
        return Outcome(sentence, _REVIEW_KEYS)

    return build_outcome


def _node_removal_outcome(facts: Facts) -> Outcome:
    """Return the outcome of `nodes remove`, with any remark on the region's remaining room."""
    room_sentence = facts.get("room")
    return Outcome(
        "{name} is removed.",
        "follow the rebuild of its copies with `rs3gw protection`.",
        details=[format_cell(room_sentence)] if room_sentence else [],
    )


OUTCOMES: Outcomes = {
    # The checklist. To dismiss an item is to decide to leave it undone.
    "checklist dismiss": Outcome("The checklist does without {item}.", _CHECKLIST),
    "checklist restore": Outcome("The checklist has {item} again.", _CHECKLIST),
    # Nodes and their membership in the region.
    "maintenance start": Outcome(
        "Nothing is rebuilt for {node_id} until {ends_at}.",
        "when the node is back, run `rs3gw maintenance end {node_id}`.",
    ),
    "maintenance end": Outcome("{node_id} is no longer under maintenance.", _OVERVIEW),
    "join-token create": _join_token_outcome,
    "join-token approve": Outcome("The token {token_id} of {node_id} is {state}.", _LIST_NODES),
    "join-token refuse": Outcome("The token {token_id} of {node_id} is {state}.", _LIST_TOKENS),
    "join-token revoke": Outcome("The token {token_id} is {state}.", _LIST_TOKENS),
    # `{newest}` is the name of the new secret, not its value.
    "cluster-secret rotate": Outcome(
        "The nodes are switching to the secret {newest}.",
        "follow the switch with `rs3gw cluster-secret status`.",
    ),
    "leave": _leave_outcome,
    "nodes remove": _node_removal_outcome,
    # To confirm a restored or copied node is to let it replace the original. `confirm` is the
    # interactive command, and `confirmation confirm` is the plain REST call.
    "confirm": lambda status: _CONFIRMED if status["is_confirmed"] else None,
    "confirmation confirm": _CONFIRMED,
    # Disks.
    "disks add": Outcome("{node} uses the disk {path}, and moves objects to it.", _FOLLOW_DISKS),
    # `{given_id}` is the command's argument `id`, the disk as the user has named it. The prefix is
    # needed because the response, a job, has an `id` too. `{disk}` is the job's name for the disk.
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
    # Checks, repairs and redundancy.
    "scrub": _scrub_outcome,
    "rebalance": _rebalance_outcome,
    "compare": _compare_outcome,
    "protection set": _protection_outcome,
    # A rehearsal is a trial restore, in which the restored node checks its objects.
    "rehearsal stop": Outcome(
        "{node} does not check its objects now.",
        "see what it has found with `rs3gw rehearsal status`.",
    ),
    # A takeover imports the objects and access keys from the drives of a stopped MinIO.
    "takeover check": Outcome("The check has started.", "follow it with `rs3gw takeover`."),
    # Besides keys, buckets can await the operator's review. This command makes them private.
    "takeover turn-off-keys": _key_decision_builder(
        "The keys that were to review are turned off, and such buckets are private."
    ),
    "takeover turn-on-keys": _key_decision_builder("The keys that were held are turned on."),
    "takeover keep-keys": _key_decision_builder("All keys and buckets stay as they are."),
    "takeover remove-files": lambda takeover: Outcome(
        "The removal of MinIO's files has ended.",
        "see the state of the takeover with `rs3gw takeover`.",
        details=list(takeover_views.files_left(takeover)),
    ),
}
