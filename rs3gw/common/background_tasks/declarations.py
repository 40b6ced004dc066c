"""Declares background tasks. The schedule, the queues and the list of tasks are made from that."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from importlib import import_module
from typing import TYPE_CHECKING

from celery import shared_task
from django.conf import settings

from rs3gw.common.background_tasks.next_run import NextRun

if TYPE_CHECKING:
    from celery import Task

HANGS_AFTER_SECONDS = 600.0


class Queue(StrEnum):
    """Tasks of one queue share threads. `PULSE` has one for each task, and gets no messages."""

    PULSE = "pulse"
    REPLICATE = "replicate"
    MAINTAIN = "maintain"
    CARRY = "carry"


@dataclass(frozen=True, slots=True)
class Every:
    """An entry of the schedule. An interval of 0 turns it off.

    Attributes:
        is_check: Whether a run that is due waits for `RS3GW_CHECK_TIMES`.
    """

    interval_seconds: float
    entry_name: str
    arguments: Mapping[str, object] = field(default_factory=dict)
    is_check: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Declaration:
    """A background task.

    Attributes:
        name: Celery's name of the task. Messages, metrics and operators rely on it.
        schedule: Empty if only messages or other code start the task.
        queue: None for work in a dedicated thread, which is no Celery task.
        hangs_after_seconds: A longer run is reported as hanging. Python cannot end a thread.
        runs_unconfirmed: Whether it runs on a restored or copied node too. Such a task must delete
            nothing and change nothing on other servers.
        copies_max: Concurrent runs with equal arguments in one process; further ones are skipped.
    """

    name: str
    description: str
    schedule: tuple[Every, ...] = ()
    queue: Queue | None = None
    hangs_after_seconds: float = HANGS_AFTER_SECONDS
    runs_unconfirmed: bool = False
    copies_max: int = 1

    @property
    def interval_seconds(self) -> float | None:
        return min((entry.interval_seconds for entry in self.schedule), default=None)


_declarations: dict[str, Declaration] = {}


def background_task[**P](
    name: str,
    *schedule: Every,
    queue: Queue = Queue.MAINTAIN,
    hangs_after_seconds: float = HANGS_AFTER_SECONDS,
    runs_unconfirmed: bool = False,
    copies_max: int = 1,
) -> Callable[[Callable[P, NextRun]], Task[P, NextRun]]:
    """Make a function a Celery task. Operators read the first line of its docstring."""

    def declare(function: Callable[P, NextRun]) -> Task[P, NextRun]:
        declaration = _declarations[name] = Declaration(
            name=name,
            description=(function.__doc__ or "").partition("\n")[0],
            schedule=tuple(entry for entry in schedule if entry.interval_seconds),
            queue=queue,
            hangs_after_seconds=hangs_after_seconds,
            runs_unconfirmed=runs_unconfirmed,
            copies_max=copies_max,
        )
        expires = declaration.interval_seconds if queue is Queue.PULSE else None
        return shared_task(name=name, expires=expires)(function)

    return declare


def background_thread(
    name: str,
    description: str,
    *,
    hangs_after_seconds: float = HANGS_AFTER_SECONDS,
    runs_unconfirmed: bool = False,
) -> Declaration:
    """List work that runs in its own thread; pass each round to `run_records.run`."""
    _declarations[name] = Declaration(
        name=name,
        description=description,
        hangs_after_seconds=hangs_after_seconds,
        runs_unconfirmed=runs_unconfirmed,
    )
    return _declarations[name]


def find(name: str) -> Declaration | None:
    """Return the declaration of a task whose module is imported."""
    return _declarations.get(name)


def load_all() -> list[Declaration]:
    """Import the modules that declare tasks, and return all declarations by name."""
    for module in settings.TASK_MODULES:
        import_module(module)
    return sorted(_declarations.values(), key=lambda declaration: declaration.name)
