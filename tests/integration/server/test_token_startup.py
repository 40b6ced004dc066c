"""The processes of a node that has a join token and has not joined yet."""

import sys

import pytest
import requests

from cluster.services import token_join
from cluster.services.errors import TokenRefused
from rs3gw.common import clock, installation
from rs3gw.common.environment import join_grant
from rs3gw.server import token_startup
from rs3gw.start.core import verdict
from rs3gw.start.core.evidence import StartCommand
from rs3gw.start.starting import StartRefused
from tests.helpers import starts
from tests.helpers.nodes.cluster import free_base_port


class Replaced(BaseException):
    """The process would have been replaced by this one."""


@pytest.fixture(autouse=True)
def outside(db, settings, tmp_path, monkeypatch):
    def execv(program, words):
        raise Replaced(program, *words)

    monkeypatch.setattr(installation.os, "execv", execv)
    settings.RS3GW_DATA_DIR = tmp_path
    settings.RS3GW_CLUSTER_SECRET, settings.RS3GW_JOIN_TOKEN = "", "a token"
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_base_port(1)}"


def test_web_process_is_live_but_not_ready_while_joining(monkeypatch, settings):
    url, answers, said = f"http://{settings.RS3GW_BIND_ADDR}", {}, []

    def enter(token, seeds, *, report):
        report("waits for ann")
        for path in ("/healthz/live", "/healthz/ready", "/bucket/key"):
            answer = requests.get(url + path, timeout=5)
            answers[path] = (answer.status_code, answer.text)

    monkeypatch.setattr(token_join, "join_with_token", enter)
    with pytest.raises(Replaced) as caught:
        token_startup.join(None, said.append)

    assert caught.value.args == (sys.executable, sys.executable, *sys.orig_argv[1:])
    assert said == ["waits for ann"]
    assert answers["/healthz/live"] == (200, "ok")
    assert answers["/healthz/ready"] == answers["/bucket/key"] == (503, "waits for ann")


def test_node_with_refused_join_does_not_start(monkeypatch):
    def enter(*_, **__):
        raise TokenRefused("The token expired.")

    monkeypatch.setattr(token_join, "join_with_token", enter)
    with pytest.raises(TokenRefused):
        token_startup.join(None, print)


def test_worker_waits_for_the_web_process(monkeypatch, settings):
    given = join_grant.Grant(region="r", cluster_id="c", sealed_secret="s", seed_nodes=())
    monkeypatch.setattr(clock, "sleep", lambda _: join_grant.save(settings.RS3GW_DATA_DIR, given))

    with pytest.raises(Replaced):
        starts.start(StartCommand.WORK)


def test_worker_times_out_waiting_for_join(monkeypatch):
    monkeypatch.setattr(verdict, "JOIN_SECONDS_MAX", -1)

    with pytest.raises(StartRefused, match="has not joined"):
        starts.start(StartCommand.WORK)


def test_first_start_setup_raises_if_node_has_not_joined():
    with pytest.raises(StartRefused, match="has not joined"):
        starts.initialise()
