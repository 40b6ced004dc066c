"""Which of an endpoint's own storage classes can hold moved objects."""

from collections.abc import Iterable, Mapping
from typing import Any

INTELLIGENT_TIERING = "INTELLIGENT_TIERING"
_ARCHIVES = frozenset({"GLACIER", "DEEP_ARCHIVE"})


def why_unreadable(endpoint_class: str) -> str:
    """Return why objects of a class cannot be read at once; "" if nothing is known against it."""
    if endpoint_class not in _ARCHIVES:
        return ""
    return (
        f"Objects in {endpoint_class} can be read only after a restore, which can take hours, "
        "but clients read moved objects at once. Choose a class such as GLACIER_IR or STANDARD_IA."
    )


def archiving_rules(configurations: Iterable[Mapping[str, Any]], folder: str) -> list[str]:
    """Return the ids of the Intelligent-Tiering configurations that archive a folder's objects."""
    found = []
    for configuration in configurations:
        selection = configuration.get("Filter", {})
        selection = selection.get("And", selection)
        prefix = selection.get("Prefix", "")
        # Moved objects have no tags.
        needs_tag = selection.get("Tag") or selection.get("Tags")
        overlaps = folder.startswith(prefix) or prefix.startswith(folder)
        if configuration.get("Status") == "Enabled" and overlaps and not needs_tag:
            found.append(str(configuration.get("Id", "")))
    return found
