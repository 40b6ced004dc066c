"""Documented limits are those of the code, and known holes in dependencies are named."""

import importlib
import re
from pathlib import Path

from django.conf import settings

from rs3gw.common import typed_values
from tests import audit

ROOT = Path(__file__).resolve().parent.parent
LIMIT = re.compile(
    r"^\| [^|]+ \| ([^|]+) \| `(RS3GW_\w+|(?:rs3gw|cluster|replication)\.[\w.]+)` \|$", re.M
)


def value_of(dotted):
    """Return a constant, the default of a field, or a setting."""
    if dotted.startswith("RS3GW_"):
        return getattr(settings, dotted, None) or getattr(settings, f"{dotted}_BYTES")
    parts = dotted.split(".")
    depth = next(i for i, part in enumerate(parts) if part != part.lower())
    found = importlib.import_module(".".join(parts[:depth]))
    for part in parts[depth:]:
        found = getattr(found, part)
        found = found() if isinstance(found, type) else found
    return found


def test_every_limit_is_as_it_is_documented():
    limits = LIMIT.findall((ROOT / "docs" / "limits.md").read_text(encoding="utf-8"))
    assert len(limits) > 40
    wrong = [
        (name, told, value_of(name))
        for told, name in limits
        if typed_values.size(told.removesuffix(" s")) != value_of(name)
    ]
    assert wrong == []


def test_a_pinned_version_with_a_known_hole_is_named():
    pins = audit.pins_in("django==5.2.1 \\\n    --hash=sha256:00\n# via x\nRequests[socks]==2.0\n")
    advisories = [
        {"id": "B", "v": "<5.2.2"},
        {"id": "A", "v": ">=5.2,<5.2.2"},
        {"id": "C", "v": "<5"},
    ]

    assert pins == {"django": "5.2.1", "requests": "2.0"}
    assert audit.holes_of(pins["django"], advisories) == ["A", "B"]
    assert audit.holes_of("5.2.2", advisories) == []
