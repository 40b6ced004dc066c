"""The Python of conda-forge is built for old systems, and lacks newer names of Linux."""

import ast
from importlib import import_module

import pytest

from tests.helpers.setting_names import ROOT

MODULES = ("errno", "fcntl", "mmap", "os", "resource", "select", "signal", "socket")


def names_used(path):
    nodes = list(ast.walk(ast.parse(path.read_text(encoding="utf-8"))))
    imported = {one.name for node in nodes if isinstance(node, ast.Import) for one in node.names}
    for node in nodes:
        module = isinstance(node, ast.Attribute) and getattr(node.value, "id", "")
        if module in MODULES and module in imported:
            yield module, node.attr


@pytest.mark.parametrize("package", ["rs3gw", "cluster", "replication"])
def test_code_uses_only_system_names_that_this_python_has(package):
    used = {one for path in (ROOT / package).rglob("*.py") for one in names_used(path)}
    assert [(one, name) for one, name in used if not hasattr(import_module(one), name)] == []
