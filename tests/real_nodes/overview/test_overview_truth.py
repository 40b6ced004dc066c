"""Each part is killed, cut, frozen or filled in turn: page, REST, metrics and sync must agree."""

import html
import os
import re
import signal
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import requests
from prometheus_client.parser import text_string_to_metric_families

from tests.helpers.nodes.cable import Cable, wait_until_only_cables_are_used
from tests.helpers.nodes.cluster import wait_until

US, EU = "us-east-1", "eu-west-1"
LEVELS = ("ok", "warning", "critical")
PAGE_LEVELS = {"ok": "ok", "info": "ok", "warn": "warning", "bad": "critical"}
SECONDS = 20
FULL_DISK = Path(__file__).parents[2] / "helpers/nodes/full_disk"


class Regions:
    """Two nodes in one region and one in the other, connected through cables."""

    def __init__(self, cluster, stack):
        self.cluster, self.api = cluster, cluster.api
        self.us, self.us_2, self.eu = cluster.nodes
        self.to_eu = [stack.enter_context(Cable(self.eu))]
        self.to_us = [stack.enter_context(Cable(node)) for node in (self.us, self.us_2)]
        for node, other, cables in ((self.us, EU, self.to_eu), (self.eu, US, self.to_us)):
            endpoints = [cable.url for cable in cables]
            self.api(node, "PATCH", f"/api/regions/{other}/", {"endpoints": endpoints})
        wait_until_only_cables_are_used(cluster)
        self.browsers = {
            node["node_id"]: stack.enter_context(self._log_in(node)) for node in cluster.nodes
        }

    def _log_in(self, node):
        browser, url, report = requests.Session(), f"{node['admin_url']}login/", self.cluster.report
        browser.get(url, timeout=SECONDS)
        form = {"username": report["admin_user"], "password": report["admin_password"]}
        token = next(value for name, value in browser.cookies.items() if "csrf" in name)
        browser.post(url, form | {"csrfmiddlewaretoken": token}, timeout=SECONDS)
        return browser

    def _page(self, node):
        page = self.browsers[node["node_id"]].get(f"{node['admin_url']}?live", timeout=SECONDS)
        verdict = html.unescape(page.json()["fragments"]["verdict"])
        return PAGE_LEVELS[re.search(r"tone-(\w+)", verdict)[1]], verdict

    def _metrics(self, node):
        text = self.cluster.request(node, "GET", "/metrics").text
        families = text_string_to_metric_families(text)
        return {sample.name: sample.value for family in families for sample in family.samples}

    def expect(self, node, level, words="", *, out_of_sync=(), **metrics):
        """Wait until all four views of a node have this level and these words in the headline."""

        def agrees():
            rest = self.api(node, "GET", "/api/overview")
            seen[:] = [rest]
            if rest["level"] != level or words not in rest["headline"]:
                return False
            (shown_level, verdict), values = self._page(node), self._metrics(node)
            links = self.api(node, "GET", "/api/cluster/sync")["links"]
            seen.extend([verdict, links])
            wanted = metrics | {"rs3gw_overview_level": LEVELS.index(level)}
            return (
                (shown_level, words in verdict) == (level, True)
                and {name: values.get(name) for name in wanted} == wanted
                and {link["destination"] for link in links if not link["is_in_sync"]}
                == set(out_of_sync)
                and rest
            )

        seen = []
        try:
            return wait_until(agrees, SECONDS, f"{node['node_id']} shows {level} {words!r}")
        except AssertionError as error:
            raise AssertionError(f"{error}\n{seen}") from None

    def expect_all_ok(self):
        for node in (self.us, self.us_2, self.eu):
            self.expect(node, "ok", rs3gw_region_reachable=1)

    def expect_lost(self, node, region, words):
        headline = f"{region} {words}"
        self.expect(node, "critical", headline, out_of_sync=[region], rs3gw_region_reachable=0)

    @contextmanager
    def frozen(self, node, process=None):
        """Stop one process of a node, or all of them."""
        pids = self.cluster.status_of(node["node_id"])["pids"]
        send, target = (os.kill, pids[process]) if process else (os.killpg, os.getpgid(pids["web"]))
        send(target, signal.SIGSTOP)
        try:
            yield
        finally:
            send(target, signal.SIGCONT)


@contextmanager
def cut(cables):
    for cable in cables:
        cable.is_cut = True
    yield
    for cable in cables:
        cable.is_cut = False


@contextmanager
def full_disk(node):
    mark = Path(node["env"]["RS3GW_DATA_DIR"], "full")
    mark.touch()
    yield
    mark.unlink()


@pytest.fixture(scope="module")
def regions(clusters):
    settings = {
        "RS3GW_HEARTBEAT_INTERVAL": "0.5s",
        "RS3GW_HEARTBEAT_TIMEOUT": "2s",
        "RS3GW_CANARY_INTERVAL": "2s",
        "PYTHONPATH": str(FULL_DISK),
    }
    words = ("--replication-factor", "1")
    cluster = clusters.get(
        topology=f"{US}:2,{EU}:1",
        mode="async",
        words=words,
        settings=settings,
        separate_workers=True,
    )
    with ExitStack() as stack:
        yield Regions(cluster, stack)


def test_views_agree_while_other_region_fails(regions):
    us, us_2, eu, cluster = regions.us, regions.us_2, regions.eu, regions.cluster
    # No rule leads anywhere yet.
    with cut(regions.to_eu):
        regions.expect_lost(us, EU, "has not answered")
        regions.expect_lost(us_2, EU, "has not answered")
        regions.expect_lost(eu, US, "cannot reach this region")
    # Every node has a small object. The other region rightly warns if an only copy goes down.
    for name, size_bytes in (("orders", 100), ("photos", 300_000)):
        cluster.s3(us).create_bucket(Bucket=name)
        cluster.s3(us).put_object(Bucket=name, Key="a", Body=b"a" * size_bytes)
    regions.api(us, "POST", "/api/rules/", {"name": "orders", "bucket": "orders", "region": EU})
    regions.expect(us, "warning", "1 of 2 buckets", rs3gw_buckets_without_remote_copy=1)
    wait_until(
        lambda: (
            regions.api(us, "GET", "/api/overview")["buckets_without_remote_copy"] == ["photos"]
        ),
        SECONDS,
        "the first copy is counted",
    )
    mark = {"document": '{"needs_no_copy": true}'}
    regions.api(us, "PUT", "/api/buckets/photos/settings/remote_copy/", mark)
    regions.expect_all_ok()

    with full_disk(eu):
        regions.expect(eu, "critical", "is 100 % full")
        regions.expect(us, "warning", f"{EU} did not store", out_of_sync=[EU])
    with regions.frozen(eu):
        regions.expect_lost(us, EU, "has not answered")
        wait_until(
            lambda: "Rs3gwRegionLost" in str(regions.api(us, "GET", "/api/alerts/")["firing"]),
            3 * SECONDS,
            "the alert fires",
        )
        regions.api(us, "POST", f"/api/regions/{EU}/pause/")
        regions.expect(us, "ok", f"{EU} is paused", out_of_sync=[EU])
        regions.api(us, "POST", f"/api/regions/{EU}/resume/")
    regions.expect_all_ok()


def test_views_agree_while_members_fail(regions):
    us, us_2, eu, cluster = regions.us, regions.us_2, regions.eu, regions.cluster
    member = us_2["node_id"]
    with full_disk(us_2):
        regions.expect(us, "critical", f"disk of {member} is 100 % full", out_of_sync=[member])
    with regions.frozen(us_2, "worker"):
        regions.expect(us, "critical", f"{member} has sent no heartbeat", out_of_sync=[member])
    cluster.kill_process(member, "worker")
    regions.expect(us_2, "critical", "the worker has been down", out_of_sync=[EU])
    cluster.kill_process(member, "web")
    # The large object has one copy, on either node.
    on_us, on_member = (any(Path(one["data_dir"]).glob("blobs/*/*")) for one in (us, us_2))
    is_unreadable = on_member and not on_us
    worst = "1 object cannot be read" if is_unreadable else f"{member} has not answered"
    wait_until(
        lambda: f"{member} has not answered" in str(regions.api(us, "GET", "/api/overview")),
        SECONDS,
        "the member is named",
    )
    # The member may have writes that it has sent to nobody.
    regions.expect(us, "critical", worst, out_of_sync=[member, EU])
    regions.expect(eu, "ok", f"{US} has 1 of 2 nodes up", rs3gw_region_reachable=1)

    cluster.kill(us["node_id"])
    regions.expect_lost(eu, US, "has not answered")
    cluster.kill(eu["node_id"])
    cluster.restart(eu["node_id"])
    assert regions.api(eu, "GET", "/api/overview")["level"] == "critical"
    for node in (us, us_2):
        cluster.start_alone(node["node_id"])
    regions.expect_all_ok()
