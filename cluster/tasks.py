"""The two ticks as Celery tasks. A tick is skipped while the previous one is still running."""

import random
import threading
from collections.abc import Callable

from celery import shared_task
from django.conf import settings

from cluster.services import ticks
from rs3gw.common import clock

_heartbeat_running = threading.Lock()
_gossip_running = threading.Lock()
_rng = random.Random()


@shared_task(expires=settings.RS3GW_HEARTBEAT_INTERVAL_SECONDS)
def heartbeat(**_: object) -> None:
    _skip_if_running(_heartbeat_running, lambda: ticks.heartbeat_tick(clock.monotonic()))


@shared_task(expires=settings.RS3GW_GOSSIP_INTERVAL_SECONDS)
def gossip(**_: object) -> None:
    _skip_if_running(_gossip_running, lambda: ticks.gossip_tick(clock.monotonic(), _rng))


def _skip_if_running(running: threading.Lock, tick: Callable[[], None]) -> None:
    if not running.acquire(blocking=False):
        return
    try:
        tick()
    finally:
        running.release()
