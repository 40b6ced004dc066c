"""A life: its sites, its model, and the accidents that have not ended yet."""

import random
import re
import time
from contextlib import suppress
from dataclasses import dataclass, field

from tests.life.feature_kit import HOOKS, STEPS, NotNow, only_if
from tests.life.model import Model

REGIONS_AND_SUBNETS = {"east": ("us-east-1", "127.0.1"), "west": ("eu-west-1", "127.0.2")}


@dataclass(eq=False, repr=False)
class Site:
    """A region.

    Attributes:
        cluster_secret: What its nodes have in their variables; "" if that lets no node in.
        spare_disks: How many disks it said at its last rest that it can lose, less those lost.
        spare_nodes: The same for nodes.
        writes_are_safe: It said that a write survives such a loss from its answer on.
    """

    name: str
    region: str
    subnet: str
    nodes: list = field(default_factory=list)
    password: str = ""
    cluster_secret: str = ""
    last_number: int = 0
    spare_disks: int = 0
    spare_nodes: int = 0
    writes_are_safe: bool = False
    has_lost_a_store: bool = False

    def __repr__(self):
        return self.name

    @property
    def serving(self):
        return [node for node in self.nodes if node.serves and node.answers]

    @property
    def admin(self):
        """The node at which an operator works."""
        return only_if(self.serving)[0]


def new_site(name):
    return Site(name, *REGIONS_AND_SUBNETS[name])


class Life:
    """`is_calm` says that no accident has happened since the last rest."""

    def __init__(self, world, installation, folder):
        self.world, self.installation, self.folder = world, installation, folder
        self.sites = list(map(new_site, installation.sites))
        self.main, self.model, self.is_calm = self.sites[0], Model(), True
        self.settings = {"RS3GW_LOCAL_TARGETS": "loopback"}
        # What ends each accident; then what finishes each procedure, until it returns True.
        self.accidents, self.procedures = {}, {}
        self.reached, self.skipped, self.step_count, self._states = set(), [], 0, {}
        self.rng = random.Random(installation.chance)
        self._diary = (folder / "diary.txt").open("w", buffering=1)

    @property
    def nodes(self):
        return [node for site in self.sites for node in site.nodes]

    @property
    def mirrored_nodes(self):
        """The nodes that are to have all buckets."""
        return self.nodes if self.installation.link == "mirror" else self.main.nodes

    def other(self, site):
        return only_if([one for one in self.sites if one is not site])[0]

    def state(self, kind):
        """Return what a feature remembers: this life's only object of that class."""
        if kind not in self._states:
            self._states[kind] = kind()
        return self._states[kind]

    def note(self, text):
        now = time.time()
        moment = time.strftime("%m-%d %H:%M:%S", time.gmtime(now))
        self._diary.write(f"{moment}.{int(now % 1 * 1000):03} {text}\n")

    def take(self, line):
        self.note(f"== {line}")
        name, *words = line.split()
        try:
            STEPS[name](self, *map(self._meaning, words))
            self.step_count += 1
            self.reached.add(f"step {name}")
        except NotNow:
            self.note("It does not apply.")
            self.skipped.append(line)
        self.run_hooks("step")

    def _meaning(self, word):
        if named := re.fullmatch(r"(east|west)(?:-(\d))?", word):
            [site] = only_if([one for one in self.sites if one.name == named[1]])
            nodes = only_if(site.nodes)
            # The first, second, ... of the nodes that it has now.
            return nodes[(int(named[2]) - 1) % len(nodes)] if named[2] else site
        return int(word) if re.fullmatch(r"-?\d+", word) else word

    def run_hooks(self, moment):
        for hook in HOOKS[moment]:
            hook(self)

    def disturb(self, subject=None, end=None):
        """Begin an accident. A subject has one at a time."""
        only_if(subject not in self.accidents)
        self.is_calm = False
        if end:
            self.accidents[subject] = end

    def begin_procedure(self, subject, finish):
        self.procedures[subject] = finish
        with suppress(NotNow):
            if finish():
                self.procedures.pop(subject, None)

    def advance_procedures(self):
        for subject, finish in list(self.procedures.items()):
            self.begin_procedure(subject, finish)

    def lose_store(self, site, *, is_node):
        """Take a loss for good, if the site has promised to survive it."""
        if not is_node and not site.spare_disks and self.installation.link == "mirror":
            self.rely_on_copies()
            return
        only_if(site.spare_nodes if is_node else site.spare_disks)
        self.disturb()
        self.model.doubt(since=self.model.period, spares_safe=not site.has_lost_a_store)
        site.spare_disks, site.spare_nodes = 0 if is_node else site.spare_disks - 1, 0
        site.has_lost_a_store = True

    def rely_on_copies(self):
        """Take a loss that only the other site or a backup can make good."""
        only_if(not any(site.has_lost_a_store for site in self.sites))
        self.disturb()
        self.model.doubt(since=self.model.period)
        for site in self.sites:
            site.spare_disks, site.spare_nodes, site.has_lost_a_store = 0, 0, True

    def end_promise(self, site):
        """The operator lowers the protection, which nobody does just after a loss."""
        only_if(not site.has_lost_a_store)
        site.spare_disks = site.spare_nodes = 0

    def wait(self, ticks=1):
        time.sleep(ticks * self.world.tick_seconds)

    def wait_until(self, condition, seconds=120):
        deadline = time.monotonic() + seconds
        while not (result := condition()) and time.monotonic() < deadline:
            self.wait()
        return result
