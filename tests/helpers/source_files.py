"""The source files of the product."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("rs3gw", "cluster", "replication")
sources = sorted(
    path
    for package in PACKAGES
    for path in (ROOT / package).rglob("*.py")
    if "migrations" not in path.parts
)


def name_of(path):
    return str(path.relative_to(ROOT))
