"""Runs the steps of a task so that a failing step does not skip the others."""

import logging
from collections.abc import Callable

logger = logging.getLogger(__name__)


def run_steps(*steps: Callable[[], object]) -> list[object]:
    """Run all steps in order and return their results; afterwards raise the first error, if any."""
    results: list[object] = []
    first_error: Exception | None = None
    for step in steps:
        try:
            results.append(step())
        except Exception as error:
            if first_error is not None:
                logger.exception("another step of the same task failed")
            first_error = first_error or error
    if first_error is not None:
        raise first_error
    return results
