"""Clients that work while the other steps are taken. Each has its own keys."""

import random
import threading
from contextlib import suppress

from tests.life.feature_kit import STEPS, NotNow, after_each_step, only_if, step

REQUESTS, REAL_CLIENTS, REAL_REQUESTS = 12, 3, 150


class Clients(dict):
    pass


class Client(threading.Thread):
    def __init__(self, life, number, requests):
        super().__init__(daemon=True)
        self._life, self._number, self._requests = life, number, requests
        self._rng = random.Random(f"{number} {life.model.period}")
        self.must_stop, self.error = threading.Event(), None

    def run(self):
        try:
            for _ in range(self._requests):
                with suppress(NotNow):
                    self._request()
                if self.must_stop.wait(self._rng.choice((0, 0.01, 0.3, 3))):
                    return
        except Exception as error:
            self.error = error

    def _request(self):
        choose, life = self._rng.choice, self._life
        bucket = choose(("plain", "plain", "sealed", "sealed", "again", "versions"))
        place = self._rng.randint(1, 5), bucket, f"client-{self._number}/{choose('ab')}"
        sizes = ("tiny", "small") if bucket == "versions" else ("tiny", "small", "large", "same")
        name = choose(("put", "put", "put", "get", "get", "get", "delete", "upload"))
        STEPS[name](life, *place, *[choose(sizes)] * (name in ("put", "upload")))
        life.step_count += 1


@step
def start_client(life, number, requests=REQUESTS):
    only_if(number not in life.state(Clients))
    client = life.state(Clients)[number] = Client(life, number, requests)
    client.start()


def stop_all(life):
    clients = life.state(Clients)
    for client in clients.values():
        client.must_stop.set()
    while clients:
        _, client = clients.popitem()
        client.join()
        if client.error:
            raise client.error


@after_each_step
def keep_real_processes_busy(life):
    if not life.world.takes_turns and not life.state(Clients):
        for number in range(REAL_CLIENTS):
            start_client(life, 100 + number, REAL_REQUESTS)
