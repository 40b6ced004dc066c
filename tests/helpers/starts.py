"""Starts the node of a test in the test's own process."""

from rs3gw.start import folder_locks, starting
from rs3gw.start.core.evidence import StartCommand


def start(way=StartCommand.SERVE):
    """Start the node without opening ports, and free its folders for the next start."""
    try:
        return starting.start(way)
    finally:
        folder_locks.release_all()


def initialise():
    """Do what `rs3gw init-node` does."""
    return start(StartCommand.INITIALISE)
