"""Collects a resource from all nodes of the region, and prints the answers with their nodes' names.

Some resources, such as disks and the audit log, differ from node to node. For a GET with
`?node=all`, the node that receives the request forwards it to all nodes of its region (its cluster)
and returns their answers together. Commands such as `rs3gw disks` use this module to send that
request, to merge the answers into one table, and to report the nodes that did not answer.

The module `invocation` stands for the running command. It has the API client, prints the output,
and knows whether the `Reader` of the output is a person at a terminal or a script. The module
`node_choice` handles the option `--node`, which directs a command to one node or to all.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from rs3gw.command_line import invocation, printing
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.invocation import Lines, Reader
from rs3gw.command_line.node_owned import node_choice
from rs3gw.command_line.node_routes import naming_node


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of a request for one node.

    Attributes:
        node: The node's name.
        answer: The node's decoded JSON response. Use it only if `unknown` is empty.
        unknown: A sentence that says why the node gave no answer, or "" if the node has answered.
    """

    node: str
    answer: Any
    unknown: str


def ask(path: str, query: Mapping[str, Any] | None = None) -> list[Answer]:
    """Send a GET for all nodes, and return one `Answer` for each node.

    Raises:
        RemoteError: No node has answered.
    """
    # The usual client would direct the request to the node that the command has chosen.
    api = invocation.unnamed_api()
    response = api.send("GET", path, query={**(query or {}), "node": node_choice.ALL})
    answers = [
        Answer(reply["node"], reply["answer"], reply["unknown"]) for reply in response["nodes"]
    ]
    if all(reply.unknown for reply in answers):
        raise RemoteError("\n".join(reply.unknown for reply in answers))
    return answers


def all_pages(path: str, filters: Mapping[str, Any]) -> list[Answer]:
    """Request a paginated list from all nodes, and fetch all pages of each node's list.

    In the result, `answer` is the list of a node's rows, or None if the node has not answered.
    `filters` are the query parameters. A "limit" among them caps the number of rows of each node.
    """
    # `ROWS` is the default size of a page.
    query = {"limit": invocation.ROWS, **filters}
    complete = []
    for reply in ask(path, query):
        # The link to a further page names its node, so the rest comes from the same node.
        rows = None if reply.unknown else invocation.rest_of_list(reply.answer, path, filters)
        complete.append(replace(reply, answer=rows))
    return complete


def rows_of(answers: Sequence[Answer], field: str = "results") -> list[dict[str, Any]]:
    """Return the rows of all nodes that have answered as one list, and add `node` to each row.

    `field` names the field that holds the rows if an answer is an object and not a plain list.
    """
    answered = (reply for reply in answers if not reply.unknown)
    return [
        {**row, "node": reply.node}
        for reply in answered
        for row in printing.rows_in(reply.answer, field)
    ]


def merged(answers: Sequence[Answer], field: str = "results") -> Any:
    """Return the rows of all nodes in the shape of a single node's response.

    The code that prints one node's response can then print the result too. If the responses are
    objects, the other fields come from the first node that has answered, and the added field
    `unknown_nodes` names the nodes that have not.
    """
    first_response = next(reply.answer for reply in answers if not reply.unknown)
    rows = rows_of(answers, field)
    if isinstance(first_response, list):
        return rows
    silent_nodes = [reply.node for reply in answers if reply.unknown]
    return {**first_response, field: rows, "unknown_nodes": silent_nodes}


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
    """Print each node's response as an indented section under the node's name.

    This is for responses that are not lists, and so cannot be merged into one table. If a line
    suggests an `rs3gw` command, `naming_node` adds `--node NAME` to that command, so that the
    command acts on the section's node. With `--json`, all answers are printed as one document.

    Args:
        answers: The result of `ask`.
        lines: Formats one node's response as lines of text.
        for_people: Replaces `lines` if a person reads the output at a terminal.
    """
    is_person = invocation.reader() is Reader.PERSON
    format_response = for_people if is_person and for_people else lines

    def sections(_json_document: Any) -> Iterator[str]:
        """Yield the text that `show_plain` prints if JSON is not asked for."""
        for reply in answers:
            if not reply.unknown:
                yield f"{reply.node}:"
                yield from (
                    f"  {naming_node(line, reply.node)}".rstrip()
                    for line in format_response(reply.answer)
                )

    json_answers = [
        {"node": reply.node, "answer": reply.answer, "unknown": reply.unknown} for reply in answers
    ]
    invocation.show_plain({"nodes": json_answers}, sections)
    tell_unknown(answers)


def shows_each() -> bool:
    """Decide whether a command prints all nodes with `show_each` (True), or a single node (False).

    A person at a terminal sees all nodes by default, if there are several and the answering node
    can forward requests. A script gets all nodes only with `--node all`, because the JSON for all
    nodes has another shape than the JSON for one node.

    If the result is False, this call has also directed the command's further requests to the single
    node: the node that `--node` names, or else the node that answers at the command's address.
    """
    has_node_option = bool(node_choice.given_node())
    if invocation.reader() is Reader.PERSON or has_node_option:
        return node_choice.show_all_nodes_or_choose_one()
    # A script without `--node` gets a single node, even behind a load balancer.
    node_choice.choose_answering()
    return False
