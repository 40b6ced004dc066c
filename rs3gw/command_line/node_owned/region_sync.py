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
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.invocation import Reader
from rs3gw.command_line.node_owned import node_answers, node_choice
from rs3gw.command_line.node_owned.node_answers import Answer

PATH = "/api/cluster/sync"
_AGE = re.compile(r", (and|the oldest) is [^.]*(\.\d[^.]*)? old\.$")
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
    one node, or if the answering node cannot forward requests.
    """
    region = node_choice.region()
    if node_choice.given_node() not in ("", node_choice.ALL):
        # Direct the following request to the node that `--node` names.
        node_choice.choose_answering()
        return invocation.api().send("GET", PATH)
    if not (region.has_relay and region.has_peers):
        return invocation.api().send("GET", PATH)
    # `ask` sends one request for all nodes, and returns an `Answer` for each node. An `Answer` has
    # either the node's response in `answer`, or in `unknown` a sentence on why there is none.
    answers = [_retry_if_unanswered(reply) for reply in node_answers.ask(PATH)]
    links = judge(answers, first=region.answering)
    if invocation.reader() is not Reader.PERSON:
        # The output goes to a script. Scripts expect one node's report, which has no link to that
        # node itself. So they get the link to the answering node only if it is not in sync.
        links = [link for link in links if not _is_in_sync_link_to(region.answering, link)]
    return {"links": links}


def _is_in_sync_link_to(node: str, link: Link) -> bool:
    """Return whether a link has the region's node `node` as its destination, and is in sync."""
    return bool(link["kind"] == "member" and link["destination"] == node and link["is_in_sync"])


def _retry_if_unanswered(reply: Answer) -> Answer:
    """Repeat the request for a node that gave no answer, with a longer timeout.

    Before a node answers, it waits some seconds for its newest changes to reach their destinations.
    That wait can exceed the timeout of the request for all nodes.

    `reply` is returned unchanged if the node has answered, or if the retry fails too.
    """
    if not reply.unknown:
        return reply
    try:
        api = invocation.api(seconds=SLOW_NODE_SECONDS)
        response = api.send("GET", PATH, query={"node": reply.node})
        return Answer(reply.node, answer=response, unknown="")
    except RemoteError:
        return reply


def judge(answers: Sequence[Answer], *, first: str) -> list[Link]:
    """Merge the links of all nodes into one link for each destination.

    A destination is in sync only if all links to it are. A node that has not answered is itself
    listed as a destination that is not in sync.

    Args:
        answers: Each node's response to `GET /api/cluster/sync`.
        first: The node whose `evidence` is preferred for the merged links.
    """
    # For each kind and destination, the links to that destination by the node that reports them.
    by_destination: dict[tuple[str, str], dict[str, Link]] = defaultdict(dict)
    # The answer of `first` is sorted to the front, and the others keep their order.
    for reply in sorted(answers, key=lambda reply: reply.node != first):
        links = [_placeholder_link(reply)] if reply.unknown else reply.answer["links"]
        for link in links:
            by_destination[link["kind"], link["destination"]][reply.node] = link
    return [_merge_links(links_by_node) for _, links_by_node in sorted(by_destination.items())]


def _placeholder_link(reply: Answer) -> Link:
    """Return a link that is not in sync, and whose destination is a node that gave no answer."""
    link = {"kind": "member", "destination": reply.node, "is_in_sync": False}
    reasons = [f"{reply.unknown} Its own links are unknown."]
    return {**link, "reasons": reasons, "notes": (), "conditions": (), "evidence": None}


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
    first_texts: dict[str, str] = {}
    for node, link in links_by_node.items():
        for text in link[field]:
            # Every node reports the whole backlog for a region, each at a slightly different time.
            key = _AGE.sub("", text) if link["kind"] == "region" else text
            nodes_by_text[first_texts.setdefault(key, text)].append(node)
    for text, nodes in nodes_by_text.items():
        reporting_senders = senders.intersection(nodes)
        is_from_all_senders = len(senders) > 1 and reporting_senders == senders
        if is_from_all_senders or not reporting_senders:
            yield text
        else:
            yield f"From {', '.join(sorted(reporting_senders))}: {text}"
