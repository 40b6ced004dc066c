"""Asks all nodes of the region for their own things, and shows the answers with each node named."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from rs3gw.command_line import invocation, printing
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.invocation import Lines, Reader
from rs3gw.command_line.node_owned import node_choice
from rs3gw.command_line.node_routes import naming_node
from rs3gw.common.releases import Level, fallback_for


@dataclass(frozen=True, slots=True)
class Answer:
    """What one node has answered; without an answer, `unknown` says why in a sentence."""

    node: str
    answer: Any
    unknown: str


def ask(path: str, query: Mapping[str, Any] | None = None) -> list[Answer]:
    """Return each node's answer to a GET. If no node has one, the command ends."""
    response = _ask_upgraded_node(path, {**(query or {}), "node": node_choice.ALL})
    answers = [
        Answer(reply["node"], reply["answer"], reply["unknown"]) for reply in response["nodes"]
    ]
    if all(reply.unknown for reply in answers):
        raise RemoteError("\n".join(reply.unknown for reply in answers))
    return answers


@fallback_for(Level.V0_5_0)
def _ask_upgraded_node(path: str, query: Mapping[str, Any]) -> Any:
    """Repeat a request that a balancer gave to an older node, which answers only for itself."""
    older = node_choice.region().older
    for _ in range(node_choice.PROBES):
        try:
            response = invocation.unnamed_api().send("GET", path, query=query)
        except RemoteError as error:
            if not (older and error.status):
                raise
            continue
        if isinstance(response, Mapping) and "nodes" in response:
            return response
    raise RemoteError(
        "The region cannot be listed through a node that is not upgraded. Give --url the address "
        "of one that is."
    )


def all_pages(path: str, filters: Mapping[str, Any]) -> list[Answer]:
    """Return each node's list, as `invocation.all_pages` does for one."""
    complete = []
    for reply in ask(path, {"limit": invocation.ROWS, **filters}):
        # The link to a further page names its node.
        rows = None if reply.unknown else invocation.rest_of_list(reply.answer, path, filters)
        complete.append(replace(reply, answer=rows))
    return complete


def rows_of(answers: Sequence[Answer], field: str = "results") -> list[dict[str, Any]]:
    """Return the rows of all lists, each with its `node`."""
    known = (reply for reply in answers if not reply.unknown)
    return [
        {**row, "node": reply.node}
        for reply in known
        for row in printing.rows_in(reply.answer, field)
    ]


def merged(answers: Sequence[Answer], field: str = "results") -> Any:
    """Return the rows of all nodes in the form of one node's response."""
    first = next(reply.answer for reply in answers if not reply.unknown)
    rows = rows_of(answers, field)
    unknown = [reply.node for reply in answers if reply.unknown]
    return rows if isinstance(first, list) else {**first, field: rows, "unknown_nodes": unknown}


def tell_unknown(answers: Sequence[Answer]) -> None:
    """Print which nodes have not answered, and so are missing from a command's output.

    A script gets these lines on standard error.
    """
    lines = [
        f"Unknown: {printing.format_cell(reply.unknown)}" for reply in answers if reply.unknown
    ]
    if invocation.reader() is Reader.PERSON:
        invocation.tell(lines)
    else:
        invocation.warn(lines)


def show_each(answers: Sequence[Answer], lines: Lines, for_people: Lines | None = None) -> None:
    """Print each node's REST response under the node's name; for responses that are no lists."""
    is_person = invocation.reader() is Reader.PERSON
    view = for_people if is_person and for_people else lines

    def sections(_: Any) -> Iterator[str]:
        for reply in answers:
            if not reply.unknown:
                yield f"{reply.node}:"
                yield from (
                    f"  {naming_node(line, reply.node)}".rstrip() for line in view(reply.answer)
                )

    fields = [
        {"node": reply.node, "answer": reply.answer, "unknown": reply.unknown} for reply in answers
    ]
    invocation.show_plain({"nodes": fields}, sections)
    tell_unknown(answers)


def shows_each() -> bool:
    """Return whether a response that is no list is shown for all nodes; if not, choose its node.

    Its JSON has another form then, so a script must ask for that with `--node all`.
    """
    if invocation.reader() is Reader.PERSON or node_choice.given_node():
        return node_choice.lists_region()
    node_choice.choose_answering()
    return False
