"""The commands that exist on a node and with `--url` are spelled alike, and do the same."""

import json
import shlex
from urllib.parse import urlencode

import click
import pytest
from click.testing import CliRunner
from django.core.management import call_command, get_commands, load_command_class

from replication.models import BucketReplicationConfig, CopyJob, ReplicationRegion
from replication.regions.failover import drills, report_exchange
from rs3gw.alerts import selectors
from rs3gw.common import clock
from rs3gw.remote.client import Client
from rs3gw.remote.commands import remote
from rs3gw.s3.models import S3Policy

ELSEWHERE = ["--url", "http://127.0.0.1:9", "--token", "secret"]


def local_parser(name):
    return load_command_class(get_commands()[name], name).create_parser("rs3gw", name)


@pytest.fixture
def sent(monkeypatch):
    requests = []

    def ask(_, method, path, *, query=None, body=None):
        requests.append((path, body if query is None else query))
        return {"results": [], "drills": []}

    monkeypatch.setattr(Client, "send", ask)
    return requests


PROMOTE = "/api/failover/promote"


@pytest.mark.parametrize(
    ("line", "path", "fields"),
    [
        ("failover promote eu --force --yes", PROMOTE, {"region": "eu", "force": True}),
        ("failover --force promote eu", PROMOTE, {"region": "eu", "force": True}),
        ("failover promote eu --hold-seconds 2m", PROMOTE, {"region": "eu", "hold_seconds": "2m"}),
        ("failover --buckets a,cancel", "/api/failover", {"buckets": "a,cancel"}),
        ("drill --other-region eu stop", "/api/drills/stop", {"other_region": "eu"}),
        ("alerts test mail", "/api/alert-channels/mail/test/", {}),
        ("mirror join pair-1 --json", "/api/mirrors/join", {"token": "pair-1"}),
        ("alerts --test=mail", "/api/alert-channels/mail/test/", {}),
        ("conflicts", "/api/conflicts/", {"limit": 1000}),
        (
            "conflicts list --limit 5 --bucket b",
            "/api/conflicts/",
            {"limit": 5, "bucket__name": "b"},
        ),
        ("conflicts resolve 1f", "/api/conflicts/1f/keep/", {"write": "newest", "others_to": ""}),
    ],
)
def test_local_command_line_also_works_with_url(sent, line, path, fields):
    name, *words = line.split()
    local_parser(name).parse_args(words)
    assert CliRunner().invoke(remote, [name, *words, *ELSEWHERE]).exit_code == 0
    assert sent == [(path, fields)]


@pytest.mark.parametrize(
    ("words", "force"),
    [
        ("--force eu", True),
        ("--force true eu", "true"),
        ("eu --force=no", "no"),
        ("eu --force=", ""),
    ],
)
def test_boolean_flag_takes_value_but_does_not_consume_argument(sent, words, force):
    CliRunner().invoke(remote, ["failover", "promote", *words.split(), *ELSEWHERE])
    assert sent == [(PROMOTE, {"region": "eu", "force": force})]


@pytest.fixture
def with_url(api, monkeypatch):
    """Runs a command for another node against the REST API of this one."""

    def ask(_, method, path, *, query=None, body=None):
        url = f"{path}?{urlencode(query or {})}"
        answer = api.generic(method, url, json.dumps(body or {}), "application/json")
        assert answer.status_code < 300, answer.text
        return answer.json() if answer.content else None

    def run(*words):
        result = CliRunner().invoke(remote, [*words, *ELSEWHERE], catch_exceptions=False)
        assert result.exit_code == 0, result.output

    monkeypatch.setattr(Client, "send", ask)
    return run


@pytest.fixture(params=["on the node", "with --url"])
def run(request, with_url):
    start = call_command if request.param == "on the node" else with_url
    return lambda line: start(*shlex.split(line))


def test_cli_mutes_alerts(run):
    def hours_left():
        [rule] = [rule for rule in selectors.rules() if rule.name == "Rs3gwDiskFull"]
        return max(0, round((rule.muted_until - clock.utcnow().timestamp()) / 3600))

    for line, hours in {
        "mute Rs3gwDiskFull 8h": 8,
        "unmute Rs3gwDiskFull": 0,
        "mute Rs3gwDiskFull": 1,
        "mute Rs3gwDiskFull 7200": 2,
        "mute Rs3gwDiskFull --for '1 day'": 24,
        "--for 3h --mute Rs3gwDiskFull": 3,
        "--unmute Rs3gwDiskFull --json": 0,
    }.items():
        run(f"alerts {line}")
        assert hours_left() == hours, line


def test_cli_controls_jobs(run, bucket):
    region = ReplicationRegion.objects.create(name="eu", endpoints=["127.0.0.1:9"])
    BucketReplicationConfig.objects.create(name="out", bucket="photos", region=region)
    run("jobs start verify eu --bucket photos")
    name = CopyJob.objects.get().name
    for step, state in {"pause": "paused", "show": "paused", "--cancel": "cancelled"}.items():
        run(f"jobs {step} {name}")
        assert CopyJob.objects.get().state == state


def test_cli_schedules_drills(run, monkeypatch):
    saved = []
    monkeypatch.setattr(report_exchange, "require_partner", lambda _: "eu")
    monkeypatch.setattr(drills, "save_schedule", lambda _, one, author: saved.append(one))
    run("drill schedule 7d --rpo-seconds 5 --rto-seconds 2m")
    assert saved == [drills.DrillSchedule(interval_seconds=604_800, rpo_seconds=5, rto_seconds=120)]


def test_forced_failover_prompts_at_a_terminal(sent, monkeypatch):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr(click, "confirm", lambda *_, **__: False)
    words = ["failover", "promote", "eu", *ELSEWHERE, "--force"]
    with pytest.raises(click.ClickException, match="Nothing was changed"):
        remote.main(words, standalone_mode=False)
    assert sent == []
    for more in ("--yes", "true"):
        remote.main([*words, more], standalone_mode=False)
    assert len(sent) == 2


def test_policy_is_read_from_a_file_or_an_argument(with_url, tmp_path):
    policy = json.dumps({"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}})
    file = tmp_path / "policy.json"
    file.write_text(policy, encoding="utf-16")
    with_url("policies", "put", "file", str(file))
    with_url("policies", "put", "text", f"\ufeff{policy}")
    assert [row.document for row in S3Policy.objects.all()] == [policy, policy]
