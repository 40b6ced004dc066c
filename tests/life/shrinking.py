"""Shortens a failing story, for as long as the same law breaks."""

from dataclasses import replace

from tests.life.feature_kit import STEPS

PLAINER = (
    {"release": "this"},
    {"way": "setup"},
    {"joins": "token"},
    {"link": "none", "west": "none"},
    {"features": ""},
    {"mode": "async", "database": "inside"},
    {"protection": 0},
)


class Shrinking:
    """`run` returns the outcome of a story, and `report` gets each shorter one with its outcome."""

    def __init__(self, story, outcome, run, report):
        self._law, self._run, self._report = outcome.law, run, report
        self._keep(story, outcome)

    def shortest(self):
        """Each trial is a whole life, so the largest gains come first, and nothing comes twice."""
        for change in PLAINER:
            self._try_installed(**change)
        while fewer := self._story.installation.east.rpartition(",")[0]:
            if not self._try_installed(east=fewer):
                break
        for feature in dict.fromkeys(map(_feature_of, self._story.lines)):
            lines = enumerate(self._story.lines)
            self._try_without({number for number, line in lines if _feature_of(line) == feature})
        for size in (16, 4, 1):
            for start in reversed(range(0, len(self._story.lines), size)):
                self._try_without(range(start, start + size))
        for name in self._story.installation.features.split(","):
            left = self._story.installation.features.split(",")
            self._try_installed(features=",".join(one for one in left if one != name))
        return self._story

    def _try_installed(self, **change):
        return self._try(installation=replace(self._story.installation, **change))

    def _try_without(self, numbers):
        """The last line stays: it has shown the failure."""
        *lines, last = self._story.lines
        self._try(lines=(*(line for n, line in enumerate(lines) if n not in numbers), last))

    def _try(self, **change):
        story = replace(self._story, **change)
        if story == self._story or (outcome := self._run(story)).law != self._law:
            return False
        self._keep(story, outcome)
        return True

    def _keep(self, story, outcome):
        self._story = replace(story, lines=story.lines[: max(1, outcome.lines_taken)])
        self._report(self._story, outcome)


def _feature_of(line):
    return STEPS[line.split()[0]].__module__
