"""A node behind a port, and a browser that reports every complaint a page makes."""

import os
import shutil
from datetime import timedelta

import pytest
from django.conf import settings as django_settings
from django.contrib.auth import get_user_model
from django.db import connections
from django.test import Client
from playwright.sync_api import expect, sync_playwright

from cluster import selectors as cluster
from cluster.models import Node
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes
from replication.models import Delivery, DeliveryState, Lane, ReplicationEventRecord
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.common import clock, identity
from rs3gw.server.app import s3_port_app
from rs3gw.server.http import HttpServer, ListenerConfig
from rs3gw.storage import clock_shards
from tests.browser.page_setup import LISTEN, PASSWORD, TIMEOUT_MS
from tests.helpers.programs import program

# Playwright runs an event loop in this thread; the tests use the ORM beside it.
os.environ["DJANGO_ALLOW_ASYNC_UNSAFE"] = "true"

FLAGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    # No page lives long enough for optimised JavaScript to repay its compilation.
    "--js-flags=--max-opt=1 --min-semi-space-size=32",
    # It looks no other name up and connects nowhere else, not even for itself or for a link.
    # (Whether there is IPv6, it asks the kernel for a route, which sends nothing.)
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
]


@pytest.fixture(scope="session")
def launch():
    """Return a function that starts the browser of a name on the PATH."""
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        yield lambda name: playwright.chromium.launch(
            executable_path=program(name), args=FLAGS, timeout=TIMEOUT_MS
        )


@pytest.fixture(scope="session")
def chromium(launch):
    """Chromium's headless shell if it is installed, which takes half the processor time."""
    shell = "chromium-headless-shell"
    with launch(shell if shutil.which(shell) else "chromium") as browser:
        yield browser


@pytest.fixture(autouse=True)
def no_worker_wakeups(monkeypatch):
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)


@pytest.fixture
def node(transactional_db):
    identity.ensure()
    clock_shards.init_clock()
    cluster.invalidate_cache()
    get_user_model().objects.create_superuser("olga", password=PASSWORD)
    yield identity.load()
    cluster.invalidate_cache()


@pytest.fixture
def busy_node(node, settings):
    """A node that is behind, has lost a neighbour, and has parked changes."""
    settings.RS3GW_CLUSTER_ENABLED = True
    now = clock.utcnow()
    Node.objects.create(
        node_id="node-1",
        region="us-east-1",
        address="127.0.0.1:9001",
        state="active",
        is_self=True,
        is_member=True,
        version="1.0.0",
        last_seen=now,
        state_changed_at=now,
    )
    for name, liveness, age in (("node-2", "alive", 1), ("node-3", "failed", 1800)):
        Node.objects.create(
            node_id=name,
            region="us-east-1",
            address=f"127.0.0.{name[-1]}:9",
            state="active",
            liveness=liveness,
            is_member=True,
            version="1.0.0",
            last_seen=now - timedelta(seconds=age),
            state_changed_at=now,
        )
    photos, _ = (bucket_writes.create_bucket(name=name) for name in ("photos", "backups"))
    region = region_writes.save_region(
        name="eu-west-1", label="Dublin", endpoints=["127.0.0.5:9"], pairing_key="p" * 40
    )
    rule_writes.save_rule(name="photos-to-dublin", bucket="photos", region=region)
    lanes = [
        Lane.objects.create(
            destination_kind="member",
            destination="node-2",
            cursor=10_000,
            last_success_at=now,
            rate_bytes_per_second=1_400_000,
        ),
        Lane.objects.create(
            destination_kind="member",
            destination="node-3",
            attempts=7,
            cursor=20,
            last_error="127.0.0.3:9 refused the connection",
        ),
        Lane.objects.create(
            destination_kind="region", destination="eu-west-1", cursor=42, last_success_at=now
        ),
    ]
    events = ReplicationEventRecord.objects.bulk_create(
        ReplicationEventRecord(
            shard=0,
            position=20 + index,
            actor=77,
            seq=20 + index,
            hlc=clock.now_ms() << 16,
            event_id=f"event-{index}",
            kind="put_object",
            origin_node="node-1",
            origin_region="us-east-1",
            bucket="photos",
            bucket_incarnation=str(photos.incarnation),
            key=f"2026/11/very/long/path/with/many/parts/picture-{index:06}.jpg",
            body_size_bytes=3_000_000,
            created_at=now - timedelta(seconds=40 - index),
        )
        for index in range(40)
    )
    for event in events[:2]:
        Delivery.objects.create(
            lane=lanes[2],
            event=event,
            state=DeliveryState.PARKED,
            attempts=12,
            reason="eu-west-1 refused our key. <img src=x onerror=alert(1)> AccessDenied",
            created_at=now,
        )
    return node


@pytest.fixture
def address(transactional_db):
    """The real server of a node: admin and S3 on one port."""
    config = ListenerConfig(
        host="127.0.0.1",
        port=0,
        app=s3_port_app(),
        threads=8,
        name="s3",
        on_thread_end=connections.close_all,
    )
    server = HttpServer([config])
    server.start()
    yield f"http://127.0.0.1:{server.listeners[0].port}"
    server.stop(30)


def _session_cookie(address):
    client = Client()
    client.force_login(get_user_model().objects.get(username="olga"))
    cookie = client.cookies[django_settings.SESSION_COOKIE_NAME]
    return {"name": cookie.key, "value": cookie.value, "url": address, "httpOnly": True}


@pytest.fixture
def open_page(chromium, address):
    """Open pages, logged in, at a size and colour scheme; fail on any complaint.

    One that `is_judged` by axe runs without our content security policy, under which it cannot.
    """
    contexts, complaints = [], []

    def open_one(
        path="/admin/", *, width=1280, height=900, scheme="light", log_in=True, is_judged=False
    ):
        context = chromium.new_context(
            viewport={"width": width, "height": height},
            color_scheme=scheme,
            # Without a GPU, the moving dots of the map keep a processor busy.
            reduced_motion="reduce",
            base_url=address,
            bypass_csp=is_judged,
        )
        contexts.append(context)
        context.set_default_timeout(TIMEOUT_MS)
        context.add_init_script(LISTEN)
        page = context.new_page()
        page.on("console", lambda message: _keep(complaints, message))
        page.on("pageerror", lambda error: complaints.append(str(error)))
        page.complaints = complaints
        if log_in:
            context.add_cookies([_session_cookie(address)])
        page.goto(path)
        return page

    yield open_one
    for context in contexts:
        for page in context.pages:
            complaints += page.evaluate("window.complaints || []")
        context.close()
    assert complaints == []


def _keep(complaints, message):
    # htmx logs these two when a newer preview, or leaving the page, cancels a request.
    is_cancelled = message.text.startswith(("htmx:afterRequest", "htmx:sendAbort"))
    if message.type in {"error", "warning"} and not is_cancelled:
        complaints.append(message.text)
