"""Gathers the data for the command `rs3gw sync`, which shows whether replication has caught up.

Each node of a region (a cluster) sends its own changes to the other nodes and to remote regions.
`GET /api/cluster/sync` returns one node's *links*: the status of its replication to each of these
destinations. A destination is in sync only if it has the changes of all nodes. So `read`, the entry
point, collects the links of all nodes, and `judge` merges them by destination. For example:

    node-1's link to eu:  in sync
    node-2's link to eu:  not in sync, with the reason "X"
    merged link to eu:    not in sync, with the reason "From node-2: X"

The command sends its requests to one URL. The node that responds there, the *answering node*,
forwards them to the other nodes.

During a rolling upgrade, some nodes still run release 0.5.0. They can neither forward a request nor
be asked through another node. Their links are taken from the status that they spread by gossip.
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
# - `destination`, a name, and `kind`, which is "member" for a node of this region;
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
    # `region` lists the nodes, and `region.older` names the nodes that run 0.5.0.
    region = node_choice.region()
    is_node_named = node_choice.given_node() not in ("", node_choice.ALL)
    has_upgraded_node = len(region.older) < len(region.nodes)
    # Forwarding needs an upgraded node. Either the answering node is one (`has_relay`), or the URL
    # is a load balancer (`is_balanced`), which `node_answers.ask` tries until it reaches one.
    can_forward = region.has_relay or (has_upgraded_node and region.is_balanced)
    if is_node_named:
        # Direct the following request to the node that `--node` names.
        node_choice.choose_answering()
        return invocation.api().send("GET", PATH)
    can_ask_other_nodes = can_forward and region.has_peers
    if not can_ask_other_nodes:
        return invocation.api().send("GET", PATH)
    # `ask` sends one request for all nodes, and returns an `Answer` for each node. An `Answer` has
    # either the node's response in `answer`, or in `unknown` a sentence on why there is none.
    answers = [_retry_if_unanswered(reply, region.older) for reply in node_answers.ask(PATH)]
    links = judge(answers, first=region.answering)
    if invocation.reader() is not Reader.PERSON:
        # The output goes to a script. Scripts expect one node's report, which has no link to that
        # node itself. So they get the link to the answering node only if it is not in sync.
        links = [link for link in links if not _is_in_sync_link_to(region.answering, link)]
    return {"links": links}


def _is_in_sync_link_to(node: str, link: Link) -> bool:
    """Return whether a link has the region's node `node` as its destination, and is in sync."""
    return bool(link["kind"] == "member" and link["destination"] == node and link["is_in_sync"])


def _retry_if_unanswered(reply: Answer, nodes_of_0_5_0: Sequence[str]) -> Answer:
    """Repeat the request for a node that gave no answer, with a longer timeout.

    Before a node answers, it waits some seconds for its newest changes to reach their destinations.
    That wait can exceed the timeout of the request for all nodes.

    `reply` is returned unchanged if the node has answered, or if the retry fails too. There is no
    retry while any node runs 0.5.0: a load balancer might give the request to that node, which
    would ignore `?node=` and return its own links.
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

    A destination is in sync only if all links to it are. Each node contributes:

    - its links, if it has answered;
    - its gossiped links and a note, if it runs 0.5.0 and the other nodes have passed them on;
    - otherwise a placeholder that lists the node itself as a destination that is not in sync.

    Args:
        answers: Each node's response to `GET /api/cluster/sync`.
        first: The node whose `evidence` is preferred for the merged links.
    """
    # For each kind and destination, the links to that destination by the node that reports them.
    by_destination: dict[tuple[str, str], dict[str, Link]] = defaultdict(dict)
    gossiped_links = _gossiped_links_of_0_5_0_nodes(answers)
    # The answer of `first` is sorted to the front, and the others keep their order.
    for reply in sorted(answers, key=lambda reply: reply.node != first):
        why_no_answer = reply.unknown
        if not why_no_answer:
            links = reply.answer["links"]
        elif reply.node in gossiped_links:
            note = f"{why_no_answer} Its links are judged by its last report."
            links = [*gossiped_links[reply.node], _placeholder_link(reply.node, notes=[note])]
        else:
            reason = f"{why_no_answer} Its own links are unknown."
            links = [_placeholder_link(reply.node, reasons=[reason])]
        for link in links:
            by_destination[link["kind"], link["destination"]][reply.node] = link
    return [_merge_links(links_by_node) for _, links_by_node in sorted(by_destination.items())]


# The decorator changes nothing. It marks code that is needed only beside nodes of release 0.5.0.
@fallback_for(Level.V0_5_0)
def _gossiped_links_of_0_5_0_nodes(answers: Sequence[Answer]) -> dict[str, Sequence[Link]]:
    """Return the links that each node of release 0.5.0 has gossiped, by that node's name.

    The upgraded nodes pass these links on in the field `older_nodes` of their responses.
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


def _merge_links(links_by_node: Mapping[str, Link]) -> Link:
    """Merge several nodes' links to the same destination into one link.

    `links_by_node` has each link under the name of the node that reports it. The fields that are
    not merged, such as `evidence`, come from the first link that has evidence.
    """
    links = sorted(links_by_node.values(), key=lambda link: link["evidence"] is None)
    preferred_link = links[0]
    return {
        **preferred_link,
        "is_in_sync": all(link["is_in_sync"] for link in links),
        "reasons": list(_attributed_sentences(links_by_node, "reasons")),
        "notes": list(_attributed_sentences(links_by_node, "notes")),
        "conditions": list(
            dict.fromkeys(condition for link in links for condition in link["conditions"])
        ),
    }


def _attributed_sentences(links_by_node: Mapping[str, Link], field: str) -> Iterator[str]:
    """Yield each distinct sentence in the links' `field` once, with the nodes that reported it.

    `field` is "reasons" or "notes". A sentence gets a prefix, as in "From node-1, node-2: ...",
    except in two cases:

    - Several nodes replicate to the destination, and all of them reported the sentence.
    - No node reported the sentence, because it comes from a `_placeholder_link`.
    """
    # The nodes that replicate to the destination. No node replicates to itself, so this condition
    # leaves out only a placeholder link.
    senders = {node for node, link in links_by_node.items() if node != link["destination"]}
    nodes_by_text: dict[str, list[str]] = defaultdict(list)
    for node, link in links_by_node.items():
        for text in link[field]:
            nodes_by_text[text].append(node)
    for text, nodes in nodes_by_text.items():
        reporting_senders = senders.intersection(nodes)
        is_from_all_senders = len(senders) > 1 and reporting_senders == senders
        if is_from_all_senders or not reporting_senders:
            yield text
        else:
            yield f"From {', '.join(sorted(reporting_senders))}: {text}"
