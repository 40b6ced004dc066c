"""`manage.py` of a release after this one, as far as its peers notice it.

It announces the next level, says more than this release in all that it sends, and
knows a kind of event and a kind of register that this one does not.
"""

import json
import os
import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

ARCHIVED = "archived/"
MOOD = "mood"


def _new_kind(name):
    from replication.core import events
    from replication.core.events import EventKind

    kind = str.__new__(EventKind, name)
    kind._name_, kind._value_ = name.upper(), name
    EventKind._member_map_[kind._name_] = EventKind._value2member_map_[name] = kind
    events._KINDS[name] = kind
    return kind


def _know_a_new_kind():
    """Objects below `archived/` get an event of a new kind."""
    from replication.core.events import EventKind
    from replication.log import entry_conversion
    from replication.log.receiving import applier
    from replication.log.writes import object_writes

    new, bodies_of = _new_kind("archive_object"), entry_conversion.event_bodies

    def entry_event(*args, **options):
        event = entry_conversion.event_from_entry(*args, **options)
        is_new = event.kind is EventKind.PUT_OBJECT and event.key.startswith(ARCHIVED)
        return replace(event, kind=new) if is_new else event

    def event_bodies(event):
        return bodies_of(replace(event, kind=EventKind.PUT_OBJECT) if event.kind is new else event)

    object_writes.event_from_entry, entry_conversion.event_bodies = entry_event, event_bodies
    entry_conversion.OBJECT_KINDS |= {new}
    entry_conversion.KEY_KINDS |= {new}
    applier._HANDLERS[new] = applier._apply_object


def _say_more():
    """Give every event, batch, answer and gossip something that this release has never heard of."""
    from cluster import conf
    from cluster.core.gossip import GossipMessage, GossipReply
    from cluster.services import gossip_sections
    from replication.core.events import ReplicationEvent
    from replication.log import peer_views
    from replication.log.core import batch_encoding
    from rs3gw.common.releases import Level

    def with_more(method, more):
        return lambda value: {**method(value), **more}

    ReplicationEvent.to_wire = with_more(ReplicationEvent.to_wire, {"weather": {"rain": True}})
    GossipMessage.to_json = with_more(GossipMessage.to_json, {"weather": ["rain"]})
    GossipReply.to_json = with_more(GossipReply.to_json, {"weather": ["rain"]})
    gossip_sections["weather"] = (lambda: {"rain": 1}, lambda sender, value: None)
    metadata, encode_results = conf.configured_labels, batch_encoding.encode_results
    level = str(max(Level) + 1)
    conf.configured_labels = lambda: {**metadata(), "weather": "rain", "rs3gw.level": level}

    def encode_more_results(results):
        rows = json.loads(encode_results(results))
        return json.dumps([[*row, *[None] * (9 - len(row)), "rain"] for row in rows]).encode()

    peer_views.encode_results = encode_more_results


def _write_a_mood(kind):
    """Write a register of a kind that is new, as soon as the node may write."""
    from replication.log.errors import WriteRefused
    from replication.log.writes.register_writes import write_register
    from rs3gw.common import identity
    from rs3gw.common.database import release_connections
    from rs3gw.server.http import HttpServer

    start = HttpServer.start

    def write():
        for _ in range(600):
            try:
                write_register(kind, identity.load().node_id, {"text": "fine"})
                break
            except WriteRefused:
                time.sleep(0.1)
        release_connections()

    def start_and_write(self, process):
        start(self, process)
        if process == 0:
            threading.Thread(target=write, daemon=True).start()

    HttpServer.start = start_and_write


def main():
    """Become the next release, and run a management command of it."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
    sys.path.insert(0, str(Path(__file__).resolve().parents[3]))
    import django

    django.setup()
    from replication.log import registers
    from rs3gw.common import installation

    installation.management_command_line = lambda *words: [sys.executable, __file__, *words]
    registers.define(mood := registers.Kind(MOOD, dict))
    _know_a_new_kind()
    _say_more()
    _write_a_mood(mood)
    from django.core.management import execute_from_command_line

    execute_from_command_line(sys.argv)


if __name__ == "__main__":
    main()
