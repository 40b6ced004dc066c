"""Gathers the data for the command `rs3gw sync`, which shows whether replication has caught up.

Each node of a region (a cluster) sends its own changes to each *destination*, which is another node
of the region (of the kind "member") or a remote region. A node's report about one destination is a
*link*, and `GET /api/cluster/sync` returns the links of one node. A destination is in sync only if
it has the changes of all nodes. So `read` collects the links of all nodes, and merges them into one
link for each destination.

The command talks only to one node, the *answering node*, which forwards requests to the other
nodes. Each node's result arrives as an `Answer`. Its `answer` is the node's response. If the node
gave none, its `unknown` is a sentence that says why, and otherwise `unknown` is "".

Nodes of release 0.5.0 may still run during a rolling upgrade. They cannot forward requests, and no
request can be forwarded to them. `region.older` has their names.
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
# A link has these fields:
# - `kind` and `destination`, which together identify the destination;
# - `is_in_sync`, and in `reasons` the sentences that say why the destination is not in sync;
# - `notes`, further sentences for the reader;
# - `conditions`, the IDs of the link's problems;
# - `evidence`, the measurements behind the verdict, or None.
Link = Mapping[str, Any]


def read() -> Any:
    """Return the merged links of all nodes, in the shape of one node's REST response.

    A single node's links are returned unchanged if `--node` names a node, if the region has only
    one node, or if no node that the command can reach is able to forward requests.
    """
    region = node_choice.region()
    is_node_named = node_choice.given_node() not in ("", node_choice.ALL)
    # `has_relay` says that the answering node can forward requests. If that node runs 0.5.0, the
    # command may still reach an upgraded node through a load balancer (`is_balanced`).
    has_upgraded_node = len(region.older) < len(region.nodes)
    can_forward = region.has_relay or (has_upgraded_node and region.is_balanced)
    if is_node_named:
        # Direct the following request to the node that `--node` names.
        node_choice.choose_answering()
        return invocation.api().send("GET", PATH)
    can_ask_other_nodes = can_forward and region.has_peers
    if not can_ask_other_nodes:
        return invocation.api().send("GET", PATH)
    # `node_answers.ask` sends a single request for all nodes.
    answers = [_ask_again(reply, region.older) for reply in node_answers.ask(PATH)]
    links = judge(answers, first=region.answering)
    if invocation.reader() is not Reader.PERSON:
        # The output goes to a script. Scripts expect one node's report, which has no link to that
        # node itself. So they get the link to the answering node only if it is not in sync.
        links = [link for link in links if not _is_in_sync_link_to(region.answering, link)]
    return {"links": links}


def _is_in_sync_link_to(node: str, link: Link) -> bool:
    """Return whether a link has the region's node `node` as its destination, and is in sync."""
    return bool(link["kind"] == "member" and link["destination"] == node and link["is_in_sync"])


def _ask_again(reply: Answer, nodes_of_0_5_0: Sequence[str]) -> Answer:
    """Repeat the request for a node that gave no answer, with a longer timeout.

    Before a node answers, it waits some seconds for its newest changes to reach their destinations.
    That wait can exceed the timeout of the request for all nodes.

    `reply` is returned unchanged if the node has answered, or if the retry fails too. There is no
    retry if any node runs 0.5.0, because such a node ignores `?node=` and answers for itself.
    """
    has_answered = not reply.unknown
    if has_answered or nodes_of_0_5_0:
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
    last_reports = _links_of_0_5_0_nodes(answers)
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
    return [_merge_links(by_node) for _, by_node in sorted(by_destination.items())]


# The decorator changes nothing. It marks code that is needed only beside nodes of release 0.5.0.
@fallback_for(Level.V0_5_0)
def _links_of_0_5_0_nodes(answers: Sequence[Answer]) -> dict[str, Sequence[Link]]:
    """Return the links of each node of release 0.5.0, by that node's name.

    The upgraded nodes pass on the last reports of these nodes in the field `older_nodes`.
    """
    responses = (reply.answer for reply in answers if not reply.unknown)
    return {old["node"]: old["links"] for response in responses for old in response["older_nodes"]}


def _placeholder_link(node: str, *, reasons: Sequence[str] = (), notes: Sequence[str] = ()) -> Link:
    """Return a link whose destination is a node that gave no answer.

    `judge` merges this link with the other nodes' links to that node. With `reasons`, the link is
    not in sync, and so neither is the merged link. Without `reasons`, it counts as in sync, which
    leaves the verdict to the other nodes and only adds the `notes`.
    """
    link = {"kind": "member", "destination": node, "is_in_sync": not reasons}
    return {**link, "reasons": reasons, "notes": notes, "conditions": (), "evidence": None}


def _merge_links(by_node: Mapping[str, Link]) -> Link:
    """Merge several nodes' links to the same destination into one link.

    `by_node` has each link under the name of the node that reports it. The fields that are not
    merged, such as `evidence`, come from the first link that has evidence.
    """
    links = sorted(by_node.values(), key=lambda link: link["evidence"] is None)
    preferred_link = links[0]
    return {
        **preferred_link,
        "is_in_sync": all(link["is_in_sync"] for link in links),
        "reasons": list(_attributed_sentences(by_node, "reasons")),
        "notes": list(_attributed_sentences(by_node, "notes")),
        "conditions": list(
            dict.fromkeys(condition for link in links for condition in link["conditions"])
        ),
    }


def _attributed_sentences(by_node: Mapping[str, Link], field: str) -> Iterator[str]:
    """Yield each distinct sentence in the links' `field` once, with the nodes that reported it.

    These nodes are named in a prefix, as in "From node-1, node-2: ...". The prefix is left out if
    several nodes send to the destination and all of them reported the sentence, or if the sentence
    comes from a `_placeholder_link`.
    """
    # Only a placeholder link is filed under the name of its own destination.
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
