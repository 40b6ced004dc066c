"""Runs stories side by side, each in processes and namespaces of its own."""

import os
import shutil
import signal
import traceback
from itertools import cycle, islice

from tests.life.living import Life
from tests.life.outcomes import Outcome
from tests.life.world import namespaces


class Runner:
    """`folder` gets a folder with the story, a diary and the nodes' logs of each life."""

    def __init__(self, world, folder, jobs):
        self._world, self.folder, self.jobs = world, folder.resolve(), jobs

    def run_all(self, named_stories):
        """Yield the name, story and outcome of each life, as it ends."""
        running, waiting = {}, iter(named_stories)
        cores = list(islice(cycle(os.sched_getaffinity(0)), self.jobs))
        while True:
            while len(running) < self.jobs and (named := next(waiting, None)):
                core = cores.pop(0)
                running[self._start(*named, core)] = *named, core
            if not running:
                return
            name, story, core = running.pop(os.wait()[0])
            cores.append(core)
            yield name, story, Outcome.load(self.folder / name)

    def _start(self, name, story, core):
        folder = self.folder / name
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (folder / "story.txt").write_text(str(story))
        if pid := os.fork():
            return pid
        try:
            signal.alarm(self._world.life_seconds_max)
            if self.jobs > 1 and self._world.takes_turns:
                os.sched_setaffinity(0, [core])
            namespaces.enter()
            self._world.run(story.installation, lambda: self._live(story, folder))
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)

    def _live(self, story, folder):
        life, outcome = Life(self._world, story.installation, folder), Outcome()
        try:
            life.take("install")
            for line in story.lines:
                outcome.lines_taken += 1
                life.take(line)
        except AssertionError as error:
            outcome.failure = str(error)
        except Exception:
            outcome.failure = f"the test has failed: {traceback.format_exc()}"
        if outcome.failure:
            life.note(outcome.failure)
            _keep_evidence(life)
        outcome.step_count, outcome.reached = life.step_count, sorted(life.reached)
        outcome.skipped = life.skipped
        outcome.save(folder)


def _keep_evidence(life):
    """Copy each node's index, and list the files on its drives."""
    for node in life.nodes:
        node.signal(signal.SIGSTOP)
        (folder := life.folder / node.name).mkdir()
        with (folder / "files.txt").open("w") as names:
            for bay in dict.fromkeys([node.system, node.database, *node.disks]):
                for path in bay.drive.files():
                    print(bay.path.name, path.relative_to(bay.drive.root), file=names)
                    is_own = bay not in node.disks and "before-recovery" not in str(path)
                    if is_own and (".sqlite3" in path.name or path.suffix == ".json"):
                        (folder / path.name).write_bytes(path.read_bytes())
