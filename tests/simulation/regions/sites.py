"""Nodes of two regions in one process, each with its own SQLite database and data directory.

Requests go to the real views, signed as usual. Only sockets and threads are replaced.
"""

import contextlib
import http.client
import io
import json
import shutil
from base64 import b64encode
from concurrent.futures import Future
from contextvars import Context
from datetime import UTC, datetime
from hashlib import md5
from itertools import count
from types import SimpleNamespace
from urllib.parse import urlencode

from botocore.exceptions import ClientError
from django.conf import settings
from django.contrib.auth import get_user_model
from django.db import connection
from django.test import Client, RequestFactory
from django.urls import Resolver404, resolve

from cluster.errors import PeerUnreachable
from replication import tasks
from replication.log.sending import lanes, operator_actions
from replication.models import CopyJob, Delivery, Lane, PeerLink
from replication.regions import tasks as region_tasks
from replication.regions.connections import region_writes
from rs3gw.backup import services as backups
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.common import clock, identity, process_state
from rs3gw.importing.s3_source.source_bucket import S3Source
from rs3gw.people import services as people
from rs3gw.s3 import tasks as s3_tasks
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.views import endpoint
from rs3gw.storage import clock_shards
from tests.integration.s3.signing import RawResponse, Signed, sha256

US, EU, AP = "us-east-1", "eu-west-1", "ap-south-1"
OTHER = {US: EU, EU: US}
ACCOUNTS = ("alice", "bob", "carol")
NAMES = ("app", "logs", "shop")
PROVIDER = "provider"
SECRET = "secret-of-all-keys-here"
BACKUP_KEY = BackupKey("b" * 32, is_passphrase=False)


def key_of(account, bucket=""):
    """Return the id of an account's access key, or of its key for a single bucket."""
    return f"RSKEY{account}{bucket}".upper()


def etag_of(text):
    return md5(text.encode()).hexdigest()


def run_at_once(_, work, *arguments, **named):
    """Replace `ThreadPoolExecutor.submit`: another thread would not use the site's database."""
    future = Future()
    try:
        future.set_result(work(*arguments, **named))
    except Exception as error:
        future.set_exception(error)
    return future


class Site:
    """The only node of a region. Code runs on it inside `with site.entered()`."""

    token = ""

    def __init__(self, region, directory, database):
        self.region, self.directory = region, directory
        self.database = connection.get_new_connection(
            connection.get_connection_params() | {"database": ":memory:", "isolation_level": None}
        )
        database.backup(self.database)
        directory.mkdir(parents=True, exist_ok=True)

    @contextlib.contextmanager
    def entered(self):
        before = connection.connection, settings.RS3GW_REGION, settings.RS3GW_DATA_DIR
        _switch(self.database, self.region, self.directory)
        try:
            yield self
        finally:
            _switch(*before)

    def set_up(self):
        """Create the admin, the accounts and their keys, and connect the other regions."""
        with self.entered():
            identity.ensure()
            clock_shards.init_clock()
            _, self.token = people.make_token(get_user_model().objects.create_superuser("admin"))
            region_writes.save_region(
                name=OTHER[self.region], endpoints=[f"{OTHER[self.region]}:9"], pairing_key="k" * 32
            )
            options = region_writes.S3Options(access_key="key", secret_key=SECRET)
            region_writes.save_s3_region(
                name=PROVIDER, endpoints=["http://127.0.0.1:9"], options=options
            )
            for account in ACCOUNTS:
                users.create_user(user_id=account)
                _create_key(account)
                _create_key(account, NAMES[0])
        return self

    def cloned(self, directory):
        """Return a node that begins as this one is now."""
        shutil.copytree(self.directory, directory)
        site = type(self)(self.region, directory, self.database)
        site.token = self.token
        # A process keeps the settings of buckets by their ids.
        site.database.execute("DELETE FROM sqlite_sequence WHERE name = 'storage_bucket'")
        site.database.execute(
            "INSERT INTO sqlite_sequence VALUES ('storage_bucket', ?)", [next(_first_bucket_ids)]
        )
        return site

    def back_up(self, *, has_bodies=True):
        with self.entered():
            backups.create(file := io.BytesIO(), BACKUP_KEY, has_bodies=has_bodies)
        return file.getvalue()

    def restored(self, backup, directory):
        """Return a new node that was restored from a backup of this one."""
        site = Site(self.region, directory, connection.connection)
        site.token = self.token
        with site.entered():
            backups.restore(io.BytesIO(backup), BACKUP_KEY, is_replacing=False)
        return site

    @property
    def changes(self):
        """A value that differs after each change of the database."""
        return self, self.database.total_changes

    def s3(self, key, method, path, query=None, *, body="", headers=None, secret=SECRET):
        """Send an S3 request, signed with the access key `key` unless that is empty."""
        data, query = body.encode(), query or {}
        headers = {"content-md5": b64encode(md5(data).digest()).decode(), **(headers or {})}
        if key:
            signed = Signed(path, method, headers, query, region=self.region, secret=secret)
            signed.access_key = key
            headers = signed.sign().headers
        with self.entered():
            response = endpoint(_request(method, f"{path}?{urlencode(query)}", headers, data))
            return RawResponse(response.status_code, response.headers, _content(response))

    def iam(self, key, action, **parameters):
        """Send an IAM request; `key` is an ID and its secret."""
        form = urlencode({"Action": action, "Version": "2010-05-08", **parameters}).encode()
        headers = {"content-type": "application/x-www-form-urlencoded"}
        signed = Signed("/", "POST", headers, payload=sha256(form), service="iam")
        signed.access_key, signed.secret = key
        with self.entered():
            response = endpoint(_request("POST", "/", signed.sign().headers, form))
            return RawResponse(response.status_code, response.headers, response.content)

    def api(self, method, path, value=None):
        """Call the REST API as the admin; it must succeed."""
        with self.entered():
            response = _rest.generic(
                method,
                f"/api/{path}",
                json.dumps(value or {}),
                "application/json",
                headers={"Authorization": f"Token {self.token}"},
            )
        assert response.status_code < 300, f"{method} {path}: {response.content}"
        return response.json() if response.content else None

    def skip_waits(self):
        """Make the next attempts due that the node would make by itself."""
        with self.entered():
            for link in PeerLink.objects.exclude(state="closed"):
                operator_actions.probe_link(link)
            for lane in Lane.objects.exclude(next_attempt_at=None):
                operator_actions.retry_lane(lane)
            Delivery.objects.filter(state="retry").update(next_attempt_at=clock.utcnow())

    def retry_parked(self):
        with self.entered():
            operator_actions.retry_parked(Delivery.objects.filter(state="parked"))

    def work(self):
        """Let the worker send changes and continue jobs, once."""
        with self.entered():
            region_tasks.retry_refused_buckets()
            region_tasks.work_on_jobs()
            tasks.sweep()

    def has_work(self):
        """Return whether another round would help; an import stays open until it is finished."""
        with self.entered():
            jobs = CopyJob.objects.filter(state="running", last_error="").exclude(kind="import")
            return bool(lanes.due_lane_ids()) or jobs.exists()

    def has_open_job(self, kind):
        with self.entered():
            return CopyJob.objects.filter(kind=kind, state="running").exists()

    def expire_objects(self):
        with self.entered():
            s3_tasks.expire_objects()


_rest = Client()
_first_bucket_ids = count(1000, 1000)


def _switch(database, region, directory):
    if connection.connection is not database:
        assert not connection.in_atomic_block, "A request to another node holds a transaction."
        connection.connection = database
        settings.RS3GW_REGION, settings.RS3GW_DATA_DIR = region, directory
        process_state.reset()


def _create_key(account, bucket=""):
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    statement = {"Effect": "Allow", "Action": "s3:*", "Resource": resources}
    access_keys.create_access_key(
        owner=account,
        access_key_id=key_of(account, bucket),
        secret_key=SECRET,
        policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}) if bucket else "",
    )


def _request(method, target, headers, data):
    headers = {name.lower(): value for name, value in headers.items()}
    kind, target = headers.pop("content-type", ""), target.removesuffix("?")
    headers.pop("content-length", None)
    more = {"RAW_URI": target, "wsgi.input": io.BytesIO(data), "CONTENT_TYPE": kind}
    more["CONTENT_LENGTH"] = str(len(data))
    return RequestFactory().generic(method, target, data, kind, headers=headers, **more)


def _chunks(stream):
    while size := int(stream.readline(), 16):
        yield stream.read(size)
        stream.readline()


def _content(response):
    return b"".join(response.streaming_content) if response.streaming else response.content


class Network:
    """The links between the regions, and to the S3 provider that buckets are imported from."""

    def __init__(self):
        self.sites = {}
        self.is_cut = False
        self.requests = 0

    def connect(self, address, **_):
        """Replace `cluster.connections.connect`."""
        region = address.partition(":")[0]
        if self.is_cut or region not in self.sites:
            raise ConnectionRefusedError("The link is cut.")
        self.requests += 1
        made = http.client.HTTPConnection(address)
        made.sock = _Socket(self.sites[region])
        return made

    def connect_to_provider(self, _, bucket):
        """Replace `rs3gw.importing.s3_source.source_bucket.connect`."""
        if self.is_cut:
            raise PeerUnreachable("The link is cut.")
        return S3Source(
            SimpleNamespace(region=PROVIDER, address=PROVIDER, client=_Provider()), bucket
        )


class _Socket:
    """Collects one HTTP request, and lets the views of a site's cluster port answer it."""

    def __init__(self, site):
        self._site, self._sent, self._response = site, b"", None

    def sendall(self, data):
        self._sent += data

    def makefile(self, _):
        sent = io.BytesIO(self._sent)
        method, target, _ = sent.readline().decode().split()
        headers = http.client.parse_headers(sent)
        data = b"".join(_chunks(sent)) if "Transfer-Encoding" in headers else sent.read()
        del headers["Transfer-Encoding"]
        request = _request(method, target, headers, data)
        try:
            match = resolve(request.path, urlconf="rs3gw.peer_urls")
        except Resolver404:
            return io.BytesIO(b"HTTP/1.0 404 Not Found\r\n\r\n")
        with self._site.entered():
            # The other site does not share the context of the caller's request.
            response = Context().run(match.func, request, **match.kwargs)
            content = _content(response)
        status = f"HTTP/1.0 {response.status_code} {response.reason_phrase}\r\n".encode()
        return io.BytesIO(status + response.serialize_headers() + b"\r\n\r\n" + content)

    def recv(self, size):
        self._response = self._response or self.makefile("rb")
        return self._response.read(size)

    def settimeout(self, _):
        pass

    def close(self):
        pass


class _Provider:
    """An S3 client. Each bucket lists the key `a/old`, and serves `late` too.

    An object contains the name of its bucket and its key.
    """

    def list_objects_v2(self, **asked):
        row = self.head_object(Bucket=asked["Bucket"], Key="a/old")
        rows = [row | {"Key": "a/old", "Size": row["ContentLength"]}]
        return {"Contents": [] if asked.get("StartAfter") else rows}

    def head_object(self, **asked):
        if asked["Key"] not in ("a/old", "late"):
            answer = {"Error": {"Code": "NoSuchKey"}, "ResponseMetadata": {"HTTPStatusCode": 404}}
            raise ClientError(answer, "HeadObject")
        text = f"{asked['Bucket']}/{asked['Key']}"
        return {
            "ETag": f'"{etag_of(text)}"',
            "ContentLength": len(text),
            "LastModified": datetime(2020, 1, 1, tzinfo=UTC),
            "Body": io.BytesIO(text.encode()),
        }

    get_object = head_object
