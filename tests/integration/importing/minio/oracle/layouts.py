"""Draws the MinIO of a seed: its release, its drives, their parity, and what happens to them."""

import random
from dataclasses import dataclass
from enum import StrEnum


class Ending(StrEnum):
    """The state of the drives when the takeover starts."""

    WHOLE = "all drives are there"
    OUTDATED = "drives have missed the last writes"
    REPLACED = "new drives are healed"
    HEALING = "new drives are half healed"
    MISSING = "a drive is missing while others heal"


@dataclass(frozen=True)
class Layout:
    """What a seed decides before MinIO starts.

    Attributes:
        weak_drives: Only these drives are ever away or replaced. They are no more than the lowest
            parity, so nothing is lost even where MinIO's healing overlooks an object.
        root_off_by: How root is turned off: "setting", "variable", or "" if it stays on.
    """

    drive_count: int
    is_oldest: bool
    parity: int
    reduced_parity: int
    weak_drives: tuple
    ending: Ending
    root_off_by: str

    @property
    def variables(self):
        if self.drive_count == 1:
            return {}
        return {
            "MINIO_STORAGE_CLASS_STANDARD": f"EC:{self.parity}",
            "MINIO_STORAGE_CLASS_RRS": f"EC:{self.reduced_parity}",
        }

    @property
    def drives_that_leave(self):
        """The weak drives that can be away together while MinIO still accepts writes."""
        return self.weak_drives[: (self.drive_count - 1) // 2]

    def __str__(self):
        words = [f"{'oldest' if self.is_oldest else 'newest'} MinIO"]
        if self.drive_count == 1:
            words.append("1 drive")
        else:
            words.append(f"{self.drive_count} drives, EC:{self.parity}/{self.reduced_parity}")
            words.append(self.ending)
        return ", ".join(words + [f"root off by {self.root_off_by}"] * bool(self.root_off_by))


def draw_layout(seed):
    rng = random.Random(f"layout {seed}")
    drive_count = rng.choice([1, 4, 4, 6, 8])
    half = drive_count // 2
    parity = rng.choice([half, half, rng.randint(min(1, half), half), rng.randint(0, half)])
    reduced_parity = rng.choice([parity, rng.randint(min(1, parity), parity)])
    ending = rng.choices(list(Ending), [3, 3, 1, 2, 3])[0] if parity else Ending.WHOLE
    weak_count = reduced_parity if ending is Ending.MISSING else rng.randint(1, max(1, half))
    return Layout(
        drive_count=drive_count,
        is_oldest=rng.random() < 0.25,
        parity=parity,
        reduced_parity=reduced_parity,
        weak_drives=tuple(rng.sample(range(drive_count), min(weak_count, reduced_parity))),
        ending=ending,
        root_off_by=rng.choice(["", "", "", "", "setting", "variable"]),
    )
