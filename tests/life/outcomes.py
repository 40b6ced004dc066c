"""How a life has ended."""

import json
from dataclasses import asdict, dataclass, field

FILE_NAME = "outcome.json"


@dataclass
class Outcome:
    """`failure` begins with the name of the broken law, and a colon."""

    failure: str = ""
    lines_taken: int = 0
    step_count: int = 0
    reached: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)

    @property
    def law(self):
        return self.failure.partition(":")[0]

    def save(self, folder):
        (folder / FILE_NAME).write_text(json.dumps(asdict(self)))

    @classmethod
    def load(cls, folder):
        if not (folder / FILE_NAME).exists():
            return cls("no end: it took too long, or could not begin")
        return cls(**json.loads((folder / FILE_NAME).read_text()))
