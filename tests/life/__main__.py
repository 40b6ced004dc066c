"""Lives the product: new seeds for some minutes, or the seeds and stories that are named."""

import argparse
import inspect
import os
import random
import re
import shutil
import sys
from dataclasses import replace
from itertools import count, takewhile
from pathlib import Path
from time import monotonic

from tests.life.world import last_release


def _arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.life", description=__doc__)
    add = parser.add_argument
    add("lives", nargs="*", metavar="LIFE", help="a seed, seeds as in 1-20, or a story's file")
    add("--minutes", type=float, help="begin no life after so long (default with new seeds: 10)")
    add("--on", choices=["sqlite", "postgresql"], help="use real processes with this database")
    add("--acts", type=int, default=3, help="the length of a drawn life (default: 3)")
    add("--jobs", type=int, help="lives at once (default: one for each core; with --on, 1)")
    add("--shrink", action="store_true", help="stop at the first failure, and shorten its story")
    add("--put-back", metavar="FAULT", help="put a fault of old_faults.py back")
    add("--folder", type=Path, default=Path(".lives"), help="for logs (default: .lives)")
    arguments = parser.parse_args()
    for word in arguments.lives:
        if not (re.fullmatch(r"\d+(-\d+)?", word) or Path(word).is_file()):
            parser.error(f"{word} is neither a seed nor a file")
    if arguments.on and arguments.put_back:
        parser.error("--put-back works only in simulated time")
    return arguments


def _read_story(file):
    from tests.life.feature_kit import STEPS
    from tests.life.features.ways_in import WAYS
    from tests.life.story import Story

    try:
        story = Story.parse(file.read_text("utf-8-sig"))
        if story.installation.way not in WAYS:
            raise KeyError(story.installation.way)
        for name, *words in map(str.split, story.lines):
            inspect.signature(STEPS[name]).bind(None, *words)
    except (KeyError, TypeError, ValueError) as error:
        sys.exit(f"{file} is no story ({error!r}). See docs/internals/lives.md.")
    return story


def _stories(arguments, first_new_seed):
    from tests.life.drawing import story_of

    for word in arguments.lives or map(str, count(first_new_seed)):
        if (file := Path(word)).is_file():
            yield file.stem, _read_story(file)
        else:
            first, _, last = word.partition("-")
            for seed in range(int(first), int(last or first) + 1):
                yield str(seed), story_of(seed, arguments.acts)


def _on_database(named_stories, database):
    for name, story in named_stories:
        installation = story.installation
        if (database == "postgresql") != (installation.database == "postgresql"):
            chosen = database if database == "postgresql" else "apart"
            installation = replace(installation, database=chosen)
        yield name, replace(story, installation=installation)


def _runner(arguments):
    """A simulation must be in place before anything imports the product."""
    last_release.unpack()
    if arguments.on:
        from tests.life.world.real_time import RealTime as World
    else:
        from tests.life.simulated.simulation import Simulation as World
    world = World()
    from tests.life import feature_kit
    from tests.life.running import Runner

    feature_kit.load_features()
    if arguments.put_back:
        from tests.life.old_faults import FAULTS

        if arguments.put_back not in FAULTS:
            sys.exit(f"--put-back takes one of: {', '.join(FAULTS)}")
        FAULTS[arguments.put_back].put_back()
    cores = 1 if arguments.on else len(os.sched_getaffinity(0))
    return Runner(world, arguments.folder, arguments.jobs or cores)


def _say(text):
    print(text, flush=True)  # noqa: T201


def _shrink(runner, name, story, outcome):
    from tests.life.shrinking import Shrinking

    def run(shorter):
        [(_, _, found)] = runner.run_all([(f"{name}-trial", shorter)])
        return found

    file = runner.folder / f"{name}-short.txt"

    def report(shorter, found):
        file.write_text(f"# {found.failure.splitlines()[0]}\n{shorter}")
        _say(f"{len(shorter.lines)} steps are left in {file}")

    _say(Shrinking(story, outcome, run, report).shortest())


def main():
    arguments, first_new_seed = _arguments(), random.randrange(10**9)
    runner, began_at, failures, lives, steps = _runner(arguments), monotonic(), [], 0, 0
    minutes_max = arguments.minutes or (float("inf") if arguments.lives else 10)

    def goes_on(_):
        return monotonic() - began_at < 60 * minutes_max and not (failures and arguments.shrink)

    stories = takewhile(goes_on, _on_database(_stories(arguments, first_new_seed), arguments.on))
    for name, story, outcome in runner.run_all(stories):
        lives, steps = lives + 1, steps + outcome.step_count
        _say(f"{name}: {outcome.failure or 'passed'}")
        if outcome.failure:
            failures.append((name, story, outcome))
        elif not arguments.lives:
            shutil.rmtree(runner.folder / name)
    minutes = (monotonic() - began_at) / 60
    _say(f"{lives} lives with {steps} steps in {minutes:.1f} minutes; {len(failures)} failed.")
    if failures:
        _say(f"Their stories, diaries and logs are in {arguments.folder}.")
        if arguments.shrink:
            _shrink(runner, *failures[0])
    return bool(failures)


# The order of a set of texts must be the same in each run.
if os.environ.get("PYTHONHASHSEED") != "0":
    os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})
for variable in [name for name in os.environ if name.startswith("RS3GW_")]:
    del os.environ[variable]
sys.exit(main())
