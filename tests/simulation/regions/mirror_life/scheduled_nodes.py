"""Nodes in one process that have their own secrets and memory, and run their declared tasks."""

import contextlib
import io
import json
from collections import deque
from functools import partial
from itertools import count

from django.conf import settings
from django.contrib.auth import get_user_model
from django.db import connection
from django.test import Client

from cluster.services.worker_memory import WorkerMemory
from replication.log.visibility.change_notes import for_clients
from rs3gw.backup import services as backups
from rs3gw.celery import app
from rs3gw.common import clock, identity, process_state, traffic_tables
from rs3gw.common.background_tasks import declarations
from rs3gw.common.background_tasks.next_run import AGAIN
from rs3gw.common.commit_detection import QUIET_SECONDS, Marks
from rs3gw.people import services as people
from rs3gw.start import serving_steps
from rs3gw.start.core.evidence import StartCommand
from rs3gw.storage import clock_shards
from tests.helpers import starts
from tests.simulation.regions.mirror_life.node_memory import Memory
from tests.simulation.regions.sites import AP, BACKUP_KEY, EU, US, Network, Site

TICK_SECONDS = 10
REQUEST_SECONDS = 0.002
MESSAGES_PER_TICK = 12
IDLE_SECONDS_MAX = 3600
SUBNETS = {US: "127.0.1", EU: "127.0.2", AP: "127.0.3"}
_rest = Client()


class Node(Site):
    """An empty node. Those of a region with the same `secret` form a cluster."""

    running = None

    def __init__(self, region, number, secret, directory, seeds=()):
        super().__init__(region, directory, connection.connection)
        self.number, self.secret = number, secret
        self.name, self.host = f"{region}-{number}", f"{SUBNETS[region]}.{number}"
        self.settings = {
            "RS3GW_REGION": region,
            "RS3GW_DATA_DIR": directory,
            "RS3GW_CLUSTER_NODE_ID": self.name,
            "RS3GW_CLUSTER_ADVERTISE_ADDR": f"{self.host}:9",
            "RS3GW_CLUSTER_BIND_ADDR": f"{self.host}:9",
            "RS3GW_CLUSTER_SEED_NODES": [f"{seed.host}:9" for seed in seeds],
            "RS3GW_CLUSTER_SECRET": secret,
            "SECRET_KEY": f"{secret}-{number}",
        }
        self.messages = deque()
        self.memory = None
        self._worker_memory = None
        self.settings_changes = 0
        self._last_changes = {}
        self._due_at, self._idle = {}, {}

    @contextlib.contextmanager
    def entered(self):
        clock.sleep(REQUEST_SECONDS)
        values = {name: getattr(settings, name) for name in self.settings}
        before = Node.running, connection.connection, values
        _switch(self, self.database, self.settings)
        try:
            yield self
        finally:
            _switch(*before)

    def start(self):
        with self.entered():
            identity.ensure()
            clock_shards.init_clock()
            starts.start()
            serving_steps.begin(StartCommand.SERVE, print)

    def create_admin(self):
        with self.entered():
            admin = get_user_model().objects.create_superuser(f"admin-{self.directory.name}")
            _, self.token = people.make_token(admin)

    def restore(self, backup):
        with self.entered():
            backups.restore(io.BytesIO(backup), BACKUP_KEY, is_replacing=False)

    def rest(self, method, path, value=None):
        """Call the REST API as the admin; it may refuse."""
        headers, body = {"Authorization": f"Token {self.token}"}, json.dumps(value or {})
        with self.entered():
            return for_clients(_rest.generic)(
                method, f"/api/{path}", body, "application/json", headers=headers
            )

    def s3(self, *arguments, **named):
        with self.entered():
            return for_clients(super().s3)(*arguments, **named)

    def tick(self):
        """Run each scheduled task that is due and not idle, and those that messages start."""
        turns = count()
        with self.entered():
            for task in declarations.load_all():
                for entry in task.schedule:
                    self._run_if_due(task.name, entry)
                while self.messages and next(turns) < MESSAGES_PER_TICK:
                    name, arguments = self.messages.popleft()
                    app.tasks[name](**arguments)

    def _run_if_due(self, name, entry):
        now, key = clock.monotonic(), entry.entry_name
        marks = Marks(self.changes, self.quiet_settings_marker())
        first_at = now if entry.interval_seconds <= TICK_SECONDS else now + entry.interval_seconds
        idle_marks, idle_until = self._idle.get(key, (Marks(), 0))
        if now < self._due_at.setdefault(key, first_at):
            return
        if idle_marks.is_unchanged_at(marks) and now < idle_until:
            return
        self._due_at[key] = now + entry.interval_seconds
        result, uses_traffic = traffic_tables.run_and_watch(
            partial(app.tasks[name], **entry.arguments)
        )
        marks = Marks(marks.everything) if uses_traffic else marks
        seconds = (result or AGAIN).idle_seconds
        self._idle[key] = marks, now + min(seconds, IDLE_SECONDS_MAX)

    def queue(self, name, kwargs=None, **_):
        """Replace the broker."""
        if (name, kwargs or {}) not in self.messages:
            self.messages.append((name, kwargs or {}))

    def worker_memory(self):
        self._worker_memory = self._worker_memory or WorkerMemory()
        return self._worker_memory

    def settings_marker(self):
        """This and the next two replace those of `commit_detection`, which watch a file."""
        return None if connection.in_atomic_block else (self, self.settings_changes)

    def quiet_marker(self):
        return self._if_quiet("everything", self.changes)

    def quiet_settings_marker(self):
        return self._if_quiet("settings", (self, self.settings_changes))

    def _if_quiet(self, name, marker):
        if self._last_changes.get(name, [None])[0] != marker:
            self._last_changes[name] = marker, clock.monotonic()
        is_quiet = clock.monotonic() - self._last_changes[name][1] >= QUIET_SECONDS
        return marker if is_quiet and not connection.in_atomic_block else None


def _switch(node, database, values):
    """Put the running node's memory aside, and bring that of the next one back."""
    if node is Node.running:
        return
    assert not connection.in_atomic_block, "A request to another node holds a transaction."
    if Node.running:
        Node.running.memory = Memory()
    Node.running, connection.connection = node, database
    for name, value in values.items():
        setattr(settings, name, value)
    process_state.reset()
    if node and node.memory:
        node.memory.restore()


class Line(Network):
    """`sites` has the nodes by host."""

    links_regions = True

    def connect(self, address, **_):
        if not self.links_regions and not address.startswith(SUBNETS[settings.RS3GW_REGION]):
            raise ConnectionRefusedError("The line is cut.")
        return super().connect(address)
