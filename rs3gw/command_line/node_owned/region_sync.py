"""Judges for each destination whether all nodes of the region are in sync with it."""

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
SLOW_NODE_SECONDS = 10
Link = Mapping[str, Any]


def read() -> Any:
    """Return the links of the region, or with `--node` those of one node."""
    region = node_choice.region()
    is_one_node = node_choice.given_node() not in ("", node_choice.ALL)
    is_upgraded = region.has_relay or (len(region.older) < len(region.nodes) and region.is_balanced)
    if is_one_node or not (is_upgraded and region.has_peers):
        if is_one_node:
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
    """Ask one node by itself, with more time than a request for all nodes allows.

    The node waits some seconds for its newest changes to arrive.
    """
    if not reply.unknown or older:
        return reply
    try:
        api = invocation.api(seconds=SLOW_NODE_SECONDS)
        return Answer(reply.node, api.send("GET", PATH, query={"node": reply.node}), "")
    except RemoteError:
        return reply


def judge(answers: Sequence[Answer], *, first: str) -> list[Link]:
    """Return one link for each destination; it is in sync if it is so from every node.

    A node without an answer is not in sync. The evidence is that of `first`, where it has any.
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
    known = (reply.answer for reply in answers if not reply.unknown)
    return {old["node"]: old["links"] for answer in known for old in answer["older_nodes"]}


def _about(node: str, *, reasons: Sequence[str] = (), notes: Sequence[str] = ()) -> Link:
    link = {"kind": "member", "destination": node, "is_in_sync": not reasons}
    return {**link, "reasons": reasons, "notes": notes, "conditions": (), "evidence": None}


def _joined(by_node: Mapping[str, Link]) -> Link:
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
    """Yield each distinct sentence once, with the names of its nodes unless all have sent it."""
    senders = {node for node, link in by_node.items() if node != link["destination"]}
    nodes_by_text: dict[str, list[str]] = defaultdict(list)
    for node, link in by_node.items():
        for text in link[field]:
            nodes_by_text[text].append(node)
    for text, nodes in nodes_by_text.items():
        named = senders.intersection(nodes)
        is_general = not named or (named == senders and len(senders) > 1)
        yield text if is_general else f"From {', '.join(sorted(named))}: {text}"
