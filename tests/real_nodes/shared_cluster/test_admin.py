"""The admin and the REST API of a real node, as a person and a program use them."""

import itertools
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests

from tests.helpers.nodes.admin_sessions import AdminSession
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read

PAGES = [
    "",
    "cluster/node/",
    "storage/bucket/",
    "storage/objectversion/",
    "replication/replicationregion/",
    "replication/bucketreplicationconfig/",
    "replication/replicationeventrecord/",
    "replication/lane/",
    "s3/accesskey/",
]


@pytest.fixture
def operators(cluster):
    """An operator logged in to every node of us-east-1."""
    user, password = cluster.report["admin_user"], cluster.report["admin_password"]
    return [AdminSession(node, user, password) for node in cluster.in_region("us-east-1")]


def test_every_node_shows_its_pages_after_login(operators):
    for operator in operators:
        for path in PAGES:
            answer = operator.get(path)
            assert answer.status_code == 200, f"{operator.url}{path}"
            assert 'name="password"' not in answer.text, "the login page again"


class RotatingSession(AdminSession):
    """A browser whose requests go to the nodes in turn."""

    def __init__(self, nodes, user, password):
        self._urls = itertools.cycle(node["admin_url"] for node in nodes)
        self.cookies = requests.cookies.RequestsCookieJar()
        self.post("login/", {"username": user, "password": password, "next": "/admin/"})

    def get(self, path):
        return self._send("GET", path)

    def post(self, path, fields):
        token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', self.get(path).text)
        return self._send("POST", path, {**fields, "csrfmiddlewaretoken": token[1]})

    def _send(self, method, path, fields=None):
        browser = requests.Session()
        browser.cookies, url = self.cookies, next(self._urls) + path
        answer = browser.request(method, url, data=fields, allow_redirects=False, timeout=90)
        if answer.is_redirect:
            return self.get(answer.headers["Location"].removeprefix("/admin/"))
        return answer


def test_browser_works_with_each_request_at_another_node(cluster, east):
    browser = RotatingSession(east, cluster.report["admin_user"], cluster.report["admin_password"])
    for name in ("turn-1", "turn-2"):
        browser.post("s3/s3group/add/", {"name": name, "is_enabled": "on"})
    listed = browser.get("s3/s3group/?q=turn-2").text
    (link,) = re.findall(r'href="/admin/(s3/s3group/[^/"]+/)change/', listed)
    shown = browser.post(f"{link}delete/", {"post": "yes"}).text
    assert re.search("Deleted the [^<]*turn-2", shown)
    assert ("turn-1/change/" in shown, "turn-2/change/" in shown) == (True, False)

    stolen = browser.cookies.copy()
    token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', shown)[1]
    browser._send("POST", "logout/", {"csrfmiddlewaretoken": token})
    for node in east:
        replayed = requests.get(node["admin_url"], cookies=stolen, timeout=90)
        assert 'name="password"' in replayed.text


def test_form_that_reaches_all_nodes_at_once_acts_once(cluster, east):
    browser = RotatingSession(east, cluster.report["admin_user"], cluster.report["admin_password"])
    path = "s3/accesskey/add/"
    token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', browser.get(path).text)[1]
    fields = {"name": "clicked-twice", "user": "root", "csrfmiddlewaretoken": token}

    def send(node):
        url = node["admin_url"] + path
        return requests.post(url, fields, cookies=browser.cookies, timeout=90).text

    with ThreadPoolExecutor(2 * len(east)) as pool:
        pages = {*pool.map(send, 2 * east)}
    pages |= {*map(send, east)}
    assert ["New access key" in page for page in pages] == [True]


def test_wrong_password_is_refused(cluster, east):
    intruder = AdminSession(east[0], cluster.report["admin_user"], "wrong")
    assert 'name="password"' in intruder.get("storage/bucket/").text


def test_bucket_created_in_admin_reaches_other_nodes(cluster, east, operators):
    name = "made-in-the-admin"
    answer = operators[0].post("storage/bucket/add/", {"name": name, "owner": "root"})
    assert answer.status_code == 200, answer.text
    assert answer.history, f"the form was not accepted: {answer.text}"
    for operator, node in zip(operators, east, strict=True):
        s3 = cluster.s3(node)
        wait_until(
            lambda s3=s3: name in [b["Name"] for b in s3.list_buckets()["Buckets"]],
            10,
            f"{name} is listed on {node['node_id']}",
        )
        assert name in operator.get("storage/bucket/").text
    cluster.s3(east[2]).put_object(Bucket=name, Key="hello", Body=b"from node 3")
    first = cluster.s3(east[0])
    wait_until(lambda: read(first, name, "hello") == b"from node 3", 10, "the object")
    assert "hello" in operators[0].get("storage/objectversion/?q=hello").text


def test_api_reports_region_status(cluster, east):
    for node in east:
        status = cluster.api(node, "GET", "/api/cluster/status")
        assert status["region"] == "us-east-1"
        assert status["mode"] == "quorum"
        assert status["health"] == {"total_nodes": 3, "healthy_nodes": 3, "failed_nodes": 0}
        assert len(cluster.api(node, "GET", "/api/cluster/nodes")["nodes"]) == 3
        assert {"average", "max", "p95"} <= set(
            cluster.api(node, "GET", "/api/cluster/replication")["lag"]
        )


def test_api_requires_authentication_but_health_checks_do_not(east):
    node = east[0]
    assert requests.get(f"{node['s3_url']}/api/cluster/status", timeout=90).status_code == 401
    for path in ("/healthz/live", "/healthz/ready"):
        assert requests.get(node["s3_url"] + path, timeout=90).status_code == 200


def test_metrics_and_schema_are_served(cluster, east):
    auth = (cluster.report["admin_user"], cluster.report["admin_password"])
    for node in east:
        metrics = requests.get(f"{node['s3_url']}/metrics", auth=auth, timeout=90)
        assert metrics.status_code == 200
        assert 'rs3gw_cluster_nodes_total{state="active"} 3.0' in metrics.text
    schema = requests.get(f"{east[0]['s3_url']}/api/schema/", auth=auth, timeout=90)
    assert schema.status_code == 200
    assert "/api/cluster/status" in schema.text


def test_access_key_made_by_rest_works_on_every_node(cluster, east):
    made = cluster.api(east[1], "POST", "/api/access-keys/", {"name": "probe"})
    for node in east:
        s3 = cluster.client_with(node, made["access_key_id"], made["secret_key"])
        wait_until(lambda s3=s3: _can_list(s3), 10, f"the key works on {node['node_id']}")


def _can_list(s3):
    try:
        s3.list_buckets()
    except s3.exceptions.ClientError:
        return False
    return True
