"""The fixtures of this folder: a node with an operator, and the other nodes of its region."""

import pytest
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import User
from django.contrib.sessions.models import Session
from django.db import connection, transaction

from cluster import selectors as cluster
from replication.log import register_store
from replication.models import ReplicationEventRecord
from replication.models.register import Register, RegisterRevision
from rs3gw.common import cache
from rs3gw.people.models import ApiToken, EndedSource, Person
from rs3gw.shared_people import people_registers
from rs3gw.storage.core.siblings import Stamp
from tests.helpers.fixtures.operator_node import *  # noqa: F403

_TABLES = (
    *(User, User.groups.through, Person, Authenticator, SocialAccount, LogEntry),
    *(ApiToken, EndedSource, Session, Register, RegisterRevision),
)


@pytest.fixture
def visit(node, settings, monkeypatch):
    """Switch to a node with its own people, logins and secret key, and apply all registers."""
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_CLUSTER_SECRET = True, "s" * 32
    monkeypatch.setattr(cluster, "quorum_size", lambda: 3)
    monkeypatch.setattr(cluster, "write_refusal_reason", str)
    kept, visited = {}, ["a"]

    def go(name, *, hears=True, order="pk"):
        people_registers.publish_changes()
        with transaction.atomic(), connection.cursor() as cursor:
            for model in _TABLES:
                kept[visited[-1], model] = list(model.objects.all())
                cursor.execute(f"DELETE FROM {model._meta.db_table}")
                model.objects.bulk_create(kept.get((name, model), []))
        visited.append(name)
        settings.SECRET_KEY = name * 32
        cache.invalidate()
        for event in ReplicationEventRecord.objects.order_by(order) if hears else ():
            stamp, sent = Stamp(event.actor, event.seq, event.hlc), event.payload
            if "scope" in sent:
                with transaction.atomic():
                    scope, register = sent["scope"], sent["name"]
                    register_store.write(scope, register, sent["value"], stamp=stamp, author="")

    go("a")
    return go
