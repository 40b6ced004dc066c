"""The table of requests between nodes, from each `Endpoint` and the comment above it.

The comment above a view without an `Endpoint` has a paragraph for each method, with the fields
`Request` and `By`.
"""

import ast
import importlib
import re
from collections.abc import Iterator

from cluster.peer.serving import PATH_PREFIX
from tests.tools.docs.declarations import Source, called_name, sources_with
from tests.tools.docs.generated_parts import table

CALLERS = {"cluster": "members", "pair": "paired regions"}
ENCRYPTED = re.compile(r"serve_encrypted\((?:\w+\.)*(\w+)\)")


def render() -> str:
    sources = list(sources_with("= Endpoint(", "#: Request: ", "serve_encrypted("))
    encrypted = {name for source in sources for name in ENCRYPTED.findall(source.text)}
    rows = [row for source in sources for row in _rows_of(source, encrypted)]
    rows.sort(key=lambda row: re.split("[` ?]", row[0])[2])
    return table(["Request", "By", "Does"], rows)


def _rows_of(source: Source, encrypted: set[str]) -> Iterator[list[str]]:
    for node in source.tree.body:
        match node:
            case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
                if called_name(node.value) == "Endpoint":
                    yield _endpoint_row(source, node, name, mark=" ¹" if name in encrypted else "")
            case ast.FunctionDef(decorator_list=decorators):
                for one in source.descriptions_above([*decorators, node][0].lineno):
                    yield [f"`{one.fields['Request']}`", one.fields["By"], one.text]


def _endpoint_row(source: Source, node: ast.stmt, name: str, *, mark: str) -> list[str]:
    if not (found := source.descriptions_above(node.lineno)):
        raise source.error(node, f"say what {name} does in a `#:` comment above it.")
    module = importlib.import_module(source.name.removesuffix(".py").replace("/", "."))
    endpoint = getattr(module, name)
    callers = ", ".join(CALLERS.get(scope, scope) for scope in endpoint.scopes)
    request = f"`{endpoint.method} {endpoint.path.removeprefix(PATH_PREFIX)}`{mark}"
    return [request, found[0].fields.get("By", callers), found[0].text]
