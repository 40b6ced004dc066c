"""The product uses only the public names of other packages, which their next release keeps."""

import ast

from tests.helpers.source_files import PACKAGES, name_of, sources

# Documented in spite of the underscore: named tuples, `os._exit`, and Django's models.
PUBLIC = {
    *("_asdict", "_fields", "_make", "_replace", "_exit"),
    *("_base_manager", "_default_manager", "_meta", "_state"),
}
# No public name does the same.
NEEDED = {
    "_changeform_view": "Django's public view wraps it in a transaction",
    "_delete_view": "Django's public view wraps it in a transaction",
    "_close": "a database backend of Django overrides it",
    "_rollback": "a database backend of Django overrides it",
    "_endpoint": "boto3 has no option for the class of its connections",
    "_manager": "boto3 has no option for the class of its connections",
    "_pool_classes_by_scheme": "nor for the class of its connections to a proxy",
    "_proxy_config": "boto3 cannot send one request of a client past its proxy",
    "_get_ssl_context": "boto3 has no option that adds authorities to those it trusts",
    "_get_socket": "smtplib cannot otherwise connect to one address and check another name",
    "_iterable_class": "Django does not tell otherwise what a queryset yields",
    "_new_conn": "urllib3 has no other step between connecting and the TLS handshake",
    "_resource_closers": "Django's `close` of a response sends a signal too, for each request",
}


def is_private(name):
    return name.startswith("_") and not name.endswith("__")


def defined_in(tree):
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef):
            yield node.name
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id
        elif isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
            yield from [node.attr] if ast.unparse(node.value) == "self" else []


def private_names(tree, ours):
    """Yield the private names of other packages that a module uses."""
    here = set(defined_in(tree))
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                parts = f"{getattr(node, 'module', '')}.{alias.name}".strip(".").split(".")
                if parts[0] not in PACKAGES and any(
                    is_private(p) or p == "internal" for p in parts
                ):
                    yield ".".join(parts)
        elif isinstance(node, ast.Attribute) and is_private(node.attr):
            known = {"self": ours, "super()": PUBLIC}.get(ast.unparse(node.value), here)
            if node.attr not in known and node.attr not in PUBLIC:
                yield node.attr


def test_only_listed_private_names_of_dependencies_are_used():
    trees = {name_of(path): ast.parse(path.read_text()) for path in sources}
    ours = {name for tree in trees.values() for name in defined_in(tree)}
    used = {name: file for file, tree in trees.items() for name in private_names(tree, ours)}
    assert {name: file for name, file in used.items() if name not in NEEDED} == {}
    assert NEEDED.keys() - used.keys() == set()


def test_private_name_check_finds_imports_attributes_and_overrides():
    code = "from a.internal import b; import c._d; x._e = self._f() + self._own + super()._own"
    found = set(private_names(ast.parse(code), {"_own"}))
    assert found == {"a.internal.b", "c._d", "_e", "_f", "_own"}
