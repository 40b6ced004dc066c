"""Settings that must be the same on all nodes of a region.

They decide on how many disks a write is stored: a node with other values would confirm less.
"""

from collections.abc import Mapping

Values = Mapping[str, str]


def to_label(values: Values) -> str:
    """Return settings as text for the node's metadata."""
    return " ".join(f"{name}={value}" for name, value in values.items())


def from_label(text: str) -> dict[str, str]:
    pairs = [part.partition("=") for part in text.split()]
    return {name: value for name, sign, value in pairs if sign}


def differences(by_node: Mapping[str, Values]) -> dict[str, dict[str, list[str]]]:
    """Return settings that differ, with the nodes of each value.

    Nodes that report none are left out.
    """
    by_setting: dict[str, dict[str, list[str]]] = {}
    for node_id, values in sorted(by_node.items()):
        for name, value in values.items():
            by_setting.setdefault(name, {}).setdefault(value, []).append(node_id)
    return {name: nodes for name, nodes in by_setting.items() if len(nodes) > 1}


def describe(by_setting: Mapping[str, Mapping[str, list[str]]]) -> str:
    return " ".join(
        f"{name} is "
        + ", ".join(f"{value} on {' and '.join(nodes)}" for value, nodes in by_value.items())
        + "."
        for name, by_value in by_setting.items()
    )
