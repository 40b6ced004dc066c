"""How paired regions name their instances in each exchange, so that no copy passes for another."""

from collections.abc import Mapping
from dataclasses import dataclass

# A request describes its sender here. A response has only the name of its instance.
HEADER = "X-Rs3gw-Instance"
WANTED_HEADER = "X-Rs3gw-Wanted-Instance"


@dataclass(frozen=True, slots=True, kw_only=True)
class InstanceTerms:
    """Says which instance of this region sends a request, and which instance may answer it."""

    sender: str
    wanted: str

    def headers(self) -> dict[str, str]:
        return {HEADER: self.sender, WANTED_HEADER: self.wanted}

    def accepts(self, status: int, headers: Mapping[str, str]) -> bool:
        """Return whether a response counts; the names of its headers are in lower case."""
        named = headers.get(HEADER.lower())
        return named == self.wanted if named else status >= 400
