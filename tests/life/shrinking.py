"""Shortens a failing story, for as long as the same law breaks."""

from dataclasses import replace


def shrink(story, outcome, run):
    """Yield ever shorter stories with their outcomes. `run` returns the outcome of a story."""
    law = outcome.law
    story = replace(story, lines=story.lines[: outcome.lines_taken])
    yield story, outcome
    size, tried = max(1, len(story.lines) // 2), {story}
    while size:
        for shorter in (*_without_lines(story, size), *_with_less_installed(story, size)):
            if shorter not in tried:
                tried.add(shorter)
                if (found := run(shorter)).law == law:
                    story = replace(shorter, lines=shorter.lines[: found.lines_taken])
                    yield story, found
                    break
        else:
            size //= 2


def _without_lines(story, size):
    """The last line stays: it has shown the failure."""
    *lines, last = story.lines or [""]
    for start in range(0, len(lines), size):
        yield replace(story, lines=(*lines[:start], *lines[start + size :], last))


def _with_less_installed(story, size):
    had = story.installation
    changes = [{"link": "none", "west": "none"}, {"features": ""}]
    if size == 1:
        features = had.features.split(",")
        changes += [{"features": ",".join(f for f in features if f != one)} for one in features]
        changes += [{"east": had.east.rpartition(",")[0] or had.east}, {"protection": 0}]
        changes += [{"mode": "async"}, {"database": "inside"}]
    for change in changes:
        yield replace(story, installation=replace(had, **change))
