"""Builds the answer of `rs3gw sync`: whether each destination has the changes of all nodes.

Each node of a region (a cluster) sends its own changes to each destination, which is another node
of the region (the kind `member`) or a remote region. A "link" is one node's report about one
destination, from `GET /api/cluster/sync`. This module collects the links of all nodes, and merges
them into one link for each destination.

An `Answer` has one node's response in `answer`, or else a sentence in `unknown` that says why the
node gave none.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.invocation import Reader
from rs3gw.command_line.node_owned import node_answers, node_choice
from rs3gw.command_line.node_owned.node_answers import Answer
from rs3gw.common.releases import Level, fallback_for

PATH = "/api/cluster/sync"
# The timeout of the second request to a node that did not answer the request for all nodes in time.
SLOW_NODE_SECONDS = 10
# A link has `kind`, `destination`, `is_in_sync`, the sentences in `reasons` (why it is not in sync)
# and `notes`, the ids of its problems in `conditions`, and the measurements in `evidence`, or None.
Link = Mapping[str, Any]


def read() -> Any:
    """Return the merged links of all nodes, in the shape of one node's REST response.

    A single node's links are returned unchanged if `--node` names a node, if the region has only
    one node, or if no node that the command can reach is able to forward requests.
    """
    region = node_choice.region()
    is_one_node = node_choice.given_node() not in ("", node_choice.ALL)
    # `region.older` has the nodes of releases before 0.6.0, which cannot forward requests. Behind a
    # load balancer, the command can reach a newer node even if the one that has answered is old.
    has_newer_node = len(region.older) < len(region.nodes)
    can_forward = region.has_relay or (has_newer_node and region.is_balanced)
    if is_one_node or not (can_forward and region.has_peers):
        if is_one_node:
            # Direct the following request to the node that `--node` names.
            node_choice.choose_answering()
        return invocation.api().send("GET", PATH)
    answers = [_ask_again(one, region.older) for one in node_answers.ask(PATH)]
    links = judge(answers, first=region.answering)
    if invocation.reader() is not Reader.PERSON:
        # Scripts expect no link to the node that answers, so they get that link only if it is not
        # in sync.
        own = ("member", region.answering, True)
        links = [
            one for one in links if (one["kind"], one["destination"], one["is_in_sync"]) != own
        ]
    return {"links": links}


def _ask_again(reply: Answer, older: Sequence[str]) -> Answer:
    """Repeat the request for a node that gave no answer, with a longer timeout.

    A node waits some seconds for its newest changes to arrive before it answers, which can exceed
    the timeout of the request for all nodes. `reply` is returned unchanged if the node has
    answered, if the retry fails too, or if the region has `older` nodes (of releases before
    0.6.0), which would ignore `?node=`.
    """
    if not reply.unknown or older:
        return reply
    try:
        api = invocation.api(seconds=SLOW_NODE_SECONDS)
        return Answer(reply.node, api.send("GET", PATH, query={"node": reply.node}), "")
    except RemoteError:
        return reply


def judge(answers: Sequence[Answer], *, first: str) -> list[Link]:
    """Merge the links of all nodes into one link for each destination.

    A destination is in sync only if every node says so. A node that gave no answer is itself listed
    as a destination that is not in sync. The exception is a node of release 0.5.0, whose links are
    taken from its last report to the other nodes.

    Args:
        answers: Each node's response to `GET /api/cluster/sync`.
        first: The node whose `evidence` is preferred for the merged links.
    """
    seen: dict[tuple[str, str], dict[str, Link]] = defaultdict(dict)
    reported = _links_of_older_nodes(answers)
    for reply in sorted(answers, key=lambda reply: reply.node != first):
        if not reply.unknown:
            links = reply.answer["links"]
        elif reply.node in reported:
            note = f"{reply.unknown} Its links are judged by its last report."
            links = [*reported[reply.node], _about(reply.node, notes=[note])]
        else:
            links = [_about(reply.node, reasons=[f"{reply.unknown} Its own links are unknown."])]
        for link in links:
            seen[link["kind"], link["destination"]][reply.node] = link
    return [_joined(by_node) for _, by_node in sorted(seen.items())]


@fallback_for(Level.V0_5_0)
def _links_of_older_nodes(answers: Sequence[Answer]) -> dict[str, Sequence[Link]]:
    """Return the links of each node of release 0.5.0 by name, as upgraded nodes report them."""
    known = (reply.answer for reply in answers if not reply.unknown)
    return {old["node"]: old["links"] for answer in known for old in answer["older_nodes"]}


def _about(node: str, *, reasons: Sequence[str] = (), notes: Sequence[str] = ()) -> Link:
    """Return a link for a node that gave no answer. It is in sync unless it has reasons."""
    link = {"kind": "member", "destination": node, "is_in_sync": not reasons}
    return {**link, "reasons": reasons, "notes": notes, "conditions": (), "evidence": None}


def _joined(by_node: Mapping[str, Link]) -> Link:
    """Merge several nodes' links to the same destination into one link.

    The fields that are not merged come from the first link that has evidence.
    """
    links = sorted(by_node.values(), key=lambda link: link["evidence"] is None)
    return {
        **links[0],
        "is_in_sync": all(link["is_in_sync"] for link in links),
        "reasons": list(_texts(by_node, "reasons")),
        "notes": list(_texts(by_node, "notes")),
        "conditions": list(
            dict.fromkeys(condition for link in links for condition in link["conditions"])
        ),
    }


def _texts(by_node: Mapping[str, Link], field: str) -> Iterator[str]:
    """Yield each distinct sentence in the links' `field` once.

    A sentence gets the prefix "From NODE, NODE:" with the nodes that reported it. The prefix is
    left out if there are several senders and all of them reported the sentence, or if the sentence
    comes from the destination's own entry.
    """
    senders = {node for node, link in by_node.items() if node != link["destination"]}
    nodes_by_text: dict[str, list[str]] = defaultdict(list)
    for node, link in by_node.items():
        for text in link[field]:
            nodes_by_text[text].append(node)
    for text, nodes in nodes_by_text.items():
        named = senders.intersection(nodes)
        is_general = not named or (named == senders and len(senders) > 1)
        yield text if is_general else f"From {', '.join(sorted(named))}: {text}"
