"""Builds the answer of `rs3gw sync`: whether each destination has the changes of all nodes.

Each node of a region (a cluster) sends its own changes to each destination, which is another node
of the region (the kind `member`) or a remote region. A "link" is one node's report about one
destination, from `GET /api/cluster/sync`. This module collects the links of all nodes, and merges
them into one link for each destination.

An `Answer` has one node's response in `answer`, or else a sentence in `unknown` that says why the
node gave none. The *answering* node is the one that the command has reached. It relays (forwards)
the requests for the other nodes.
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
    # `region.older` has the nodes of releases before 0.6.0, which cannot forward requests.
    # `has_relay` says that the answering node can. Behind a load balancer (`is_balanced`), the
    # command can reach a newer node even if the one that has answered is old.
    has_newer_node = len(region.older) < len(region.nodes)
    can_forward = region.has_relay or (has_newer_node and region.is_balanced)
    if is_one_node:
        # Direct the following request to the node that `--node` names.
        node_choice.choose_answering()
        return invocation.api().send("GET", PATH)
    can_ask_other_nodes = can_forward and region.has_peers
    if not can_ask_other_nodes:
        return invocation.api().send("GET", PATH)
    answers = [_ask_again(reply, region.older) for reply in node_answers.ask(PATH)]
    links = judge(answers, first=region.answering)
    if invocation.reader() is not Reader.PERSON:
        # Scripts expect no link to the node that answers, so they get that link only if it is not
        # in sync.
        links = [link for link in links if not _is_in_sync_link_to(region.answering, link)]
    return {"links": links}


def _is_in_sync_link_to(node: str, link: Link) -> bool:
    """Return whether a link leads to this node of the region, and is in sync."""
    return bool(link["kind"] == "member" and link["destination"] == node and link["is_in_sync"])


def _ask_again(reply: Answer, older: Sequence[str]) -> Answer:
    """Repeat the request for a node that gave no answer, with a longer timeout.

    A node waits some seconds for its newest changes to arrive before it answers, which can exceed
    the timeout of the request for all nodes. `reply` is returned unchanged if the node has
    answered, if the retry fails too, or if the region has `older` nodes (of releases before
    0.6.0), which would ignore `?node=`.
    """
    has_answered = not reply.unknown
    if has_answered or older:
        return reply
    try:
        api = invocation.api(seconds=SLOW_NODE_SECONDS)
        response = api.send("GET", PATH, query={"node": reply.node})
        return Answer(reply.node, answer=response, unknown="")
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
    # For each kind and destination, the links to that destination by the node that reports them.
    by_destination: dict[tuple[str, str], dict[str, Link]] = defaultdict(dict)
    last_reports = _links_of_older_nodes(answers)
    # The answer of `first` is sorted to the front, and the others keep their order.
    for reply in sorted(answers, key=lambda reply: reply.node != first):
        why_no_answer = reply.unknown
        if not why_no_answer:
            links = reply.answer["links"]
        elif reply.node in last_reports:
            note = f"{why_no_answer} Its links are judged by its last report."
            links = [*last_reports[reply.node], _placeholder_link(reply.node, notes=[note])]
        else:
            reason = f"{why_no_answer} Its own links are unknown."
            links = [_placeholder_link(reply.node, reasons=[reason])]
        for link in links:
            by_destination[link["kind"], link["destination"]][reply.node] = link
    return [_joined(by_node) for _, by_node in sorted(by_destination.items())]


@fallback_for(Level.V0_5_0)
def _links_of_older_nodes(answers: Sequence[Answer]) -> dict[str, Sequence[Link]]:
    """Return the links of each node of release 0.5.0 by name, as upgraded nodes report them."""
    responses = (reply.answer for reply in answers if not reply.unknown)
    return {old["node"]: old["links"] for response in responses for old in response["older_nodes"]}


def _placeholder_link(node: str, *, reasons: Sequence[str] = (), notes: Sequence[str] = ()) -> Link:
    """Return a link whose destination is a node that gave no answer.

    The link is in sync unless it has reasons.
    """
    link = {"kind": "member", "destination": node, "is_in_sync": not reasons}
    return {**link, "reasons": reasons, "notes": notes, "conditions": (), "evidence": None}


def _joined(by_node: Mapping[str, Link]) -> Link:
    """Merge several nodes' links to the same destination into one link.

    The fields that are not merged come from the first link that has evidence.
    """
    links = sorted(by_node.values(), key=lambda link: link["evidence"] is None)
    preferred_link = links[0]
    return {
        **preferred_link,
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
    comes from the destination's `_placeholder_link`.
    """
    senders = {node for node, link in by_node.items() if node != link["destination"]}
    nodes_by_text: dict[str, list[str]] = defaultdict(list)
    for node, link in by_node.items():
        for text in link[field]:
            nodes_by_text[text].append(node)
    for text, nodes in nodes_by_text.items():
        reporters = senders.intersection(nodes)
        is_from_all_senders = len(senders) > 1 and reporters == senders
        if is_from_all_senders or not reporters:
            yield text
        else:
            yield f"From {', '.join(sorted(reporters))}: {text}"
