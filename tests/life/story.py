"""A story is text: an installation, and then one step in each line."""

from dataclasses import asdict, dataclass, fields


@dataclass(frozen=True, kw_only=True)
class Installation:
    """What the operator has set up.

    Attributes:
        east: The disks of its nodes in MiB, as in `64+32,64,none`.
        west: The same for the second site, if `link` is `mirror` or `rules`.
        protection: How many disks may fail; with 0, the operator chooses nothing.
        database: SQLite `inside` the data directory or `apart` from it, or `postgresql`.
        release: Whether the sites are set up with `this` release or the `last` one.
        way: How the first node of each site is made; `features/ways_in.py` has the ways.
        joins: Whether further nodes join by a `token`, or by seeds and the shared `secret`.
        chance: The seed of all that the nodes and the simulation draw.
    """

    east: str = "none"
    west: str = "none"
    link: str = "none"
    mode: str = "async"
    protection: int = 0
    database: str = "inside"
    features: str = ""
    release: str = "this"
    way: str = "setup"
    joins: str = "token"
    chance: int = 0

    @property
    def sites(self):
        return ("east",) if self.link == "none" else ("east", "west")

    @property
    def is_protected(self):
        """Whether the first node is to survive a disk, by a choice or by default."""
        return bool(self.protection or self.nodes()[0][1:])

    def nodes(self, site="east"):
        return [disk_sizes(node) for node in getattr(self, site).split(",")]

    def has(self, feature):
        return feature in self.features.split(",")


def disk_sizes(text):
    return [int(size) for size in str(text).split("+") if size != "none"]


@dataclass(frozen=True)
class Story:
    installation: Installation
    lines: tuple[str, ...]

    def __str__(self):
        usual = asdict(Installation())
        chosen = [f"{n}={v}" for n, v in asdict(self.installation).items() if v != usual[n]]
        return "\n".join([" ".join(["install", *chosen]), *self.lines, ""])

    @classmethod
    def parse(cls, text):
        first, *lines = (
            one for one in text.splitlines() if one.strip() and not one.startswith("#")
        )
        types = {one.name: one.type for one in fields(Installation)}
        pairs = (word.split("=") for word in first.split()[1:])
        return cls(Installation(**{n: types[n](value) for n, value in pairs}), tuple(lines))
