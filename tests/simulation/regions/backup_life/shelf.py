"""The destination as the model knows it: what each backup had, and which may be deleted."""

from dataclasses import dataclass

from rs3gw.backup.core.backup_format import BackupError
from tests.simulation.regions.mirror_life.readings import Item


@dataclass
class Made:
    """`month` is empty if the clock was wrong. `items` were current and readable."""

    maker: object
    month: str
    items: set[Item]
    is_harmed: bool = False


class Shelf:
    """A folder that can be full and can lose files.

    Attributes:
        made: The backups that are there, in the order of their making.
        has_unseen_damage: No backup has looked at it since.
        heirs: The nodes that were told to let the backups of others expire.
    """

    def __init__(self, folder):
        self.folder, self.made = folder, {}
        self.bytes_max, self.has_unseen_damage = None, False
        self.heirs = set()

    def files(self):
        return {path: path.read_bytes() for path in sorted(self.folder.rglob("*.*"))}

    def size_bytes(self):
        return sum(path.stat().st_size for path in self.folder.rglob("*.*"))

    def heads(self):
        return {path.name for path in self.folder.glob("*.rs3gw-region")}

    def require_room(self):
        if self.bytes_max is not None and self.size_bytes() >= self.bytes_max:
            raise BackupError("It is over its quota.")

    def damage(self, suffix, number, how):
        if files := [path for path in self.files() if path.suffix == suffix]:
            path = files[number % len(files)]
            data = path.read_bytes()
            path.unlink()
            if how != "vanish":
                path.write_bytes({"rot": data[:-9] + bytes(9), "shrink": data[:40]}[how])
            self.has_unseen_damage = True
            for one in self.made.values():
                one.is_harmed = True

    def note_run(self, made, before, schedule):
        """Note a node's new backup, and check that its plan allows what it has deleted."""
        after = self.heads()
        self.made |= dict.fromkeys(after - before, made)
        promised = self._promised(made.maker, schedule)
        for name in sorted(before - after):
            is_own = self.made[name].maker is made.maker
            assert is_own or made.maker in self.heirs, f"taken: another instance has deleted {name}"
            assert name not in promised, f"released: the plan keeps {name}"
        self.made = {name: one for name, one in self.made.items() if name in after}

    def _promised(self, maker, schedule):
        own = {name: one for name, one in self.made.items() if one.maker is maker}
        firsts = {one.month: name for name, one in reversed(own.items()) if one.month}
        names = [*list(own)[-schedule.keep :], *list(firsts.values())[: schedule.keep_months]]
        return {name for name in names if own[name].month and not own[name].is_harmed}
