"""The commands that exist on a node and with `--url` are spelled alike, and do the same."""

import json
import shlex
from urllib.parse import urlencode

import click
import pytest
from click.testing import CliRunner

from replication.models import BucketReplicationConfig, CopyJob, ReplicationRegion
from replication.regions.failover import drills, report_exchange
from rs3gw.alerts import selectors
from rs3gw.command_line.client import Client, RemoteError, error_from_response
from rs3gw.command_line.commands import remote
from rs3gw.common import clock
from rs3gw.s3.models import S3Policy
from tests.helpers.command_lines import call_rs3gw

ELSEWHERE = ["--url", "http://127.0.0.1:9", "--token", "secret"]


def plan(phase, at_ms=2):
    """Return the plan of a fail-over of one bucket from us to eu."""
    row = {
        **dict.fromkeys(("missing_changes", "missing_bytes", "seconds_at_risk"), 0),
        **dict.fromkeys(("unsent_changes", "conflicts", "is_mirrored", "is_left_out"), 0),
        **dict.fromkeys(("unfit", "blocker", "notes", "differences"), ""),
        "bucket": "photos",
        "main_site": "eu" if phase == "switched" else "us",
        "status": f"It is {phase}.",
        "decision": {"phase": phase, "at_ms": at_ms},
    }
    texts = dict.fromkeys(("conflicts", "notes", "problem", "loss"), "")
    return {"other_region": "us", "is_reachable": True, "mirror": None, "buckets": [row], **texts}


@pytest.fixture
def sent(monkeypatch):
    requests = []

    def ask(_, method, path, *, query=None, body=None):
        is_promoting = click.get_current_context().info_name == "promote"
        if method != "GET" or not is_promoting:
            requests.append((path, body if query is None else query))
        return {"region": "eu", **plan("switched")} if is_promoting else {"results": []}

    monkeypatch.setattr(Client, "send", ask)
    return requests


PROMOTE = "/api/failover/promote"


@pytest.mark.parametrize(
    ("line", "path", "fields"),
    [
        ("failover promote eu --force --yes", PROMOTE, {"region": "eu", "force": True}),
        ("failover --force promote eu", PROMOTE, {"region": "eu", "force": True}),
        ("failover promote eu --hold-seconds 2m", PROMOTE, {"region": "eu", "hold_seconds": "2m"}),
        ("failover promote eu --forc -v 0 --no-color", PROMOTE, {"region": "eu", "force": True}),
        ("failover release --yes", "/api/failover/release", {}),
        ("failover --buckets a,cancel", "/api/failover", {"buckets": "a,cancel"}),
        ("drill --other-region eu stop", "/api/drills/stop", {"other_region": "eu"}),
        ("alerts test mail", "/api/alert-channels/mail/test/", {"with_answer": True}),
        ("mirror join pair-1 --json", "/api/mirrors/join", {"token": "pair-1"}),
        ("alerts --test=mail", "/api/alert-channels/mail/test/", {"with_answer": True}),
        ("conflicts", "/api/conflicts/", {"limit": 1000}),
        (
            "conflicts list --limit 5 --bucket b",
            "/api/conflicts/",
            {"limit": 5, "bucket__name": "b"},
        ),
        ("conflicts resolve 1f", "/api/conflicts/1f/keep/", {"write": "newest", "others_to": ""}),
    ],
)
def test_released_spellings_send_the_same_request(sent, line, path, fields):
    assert CliRunner().invoke(remote, [*line.split(), *ELSEWHERE]).exit_code == 0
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
    start = call_rs3gw if request.param == "on the node" else with_url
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


@pytest.fixture
def answers(monkeypatch):
    """What the node answers, in turn; an error is raised."""

    def answer(*_, **__):
        if isinstance(found := queue.pop(0), Exception):
            raise found
        return found

    queue = []
    monkeypatch.setattr(Client, "send", answer)
    monkeypatch.setattr(clock, "sleep", lambda _: None)
    return queue


@pytest.mark.parametrize(("phase", "status"), [("switched", 0), ("cancelled", 1)])
def test_promotion_with_url_waits_for_its_own_outcome(answers, phase, status):
    earlier = plan("cancelled", at_ms=1)
    answers += [{"region": "eu"}, earlier, plan("comparing"), earlier, RemoteError("Restarting.")]
    answers += [plan("holding"), plan(phase)]
    done = CliRunner().invoke(remote, ["failover", "promote", "eu", *ELSEWHERE])
    assert (done.exit_code, answers) == (status, [])
    assert f"It is {phase}." in done.output


@pytest.mark.parametrize(("state", "status"), [("passed", 0), ("failed", 1)])
def test_drill_with_url_waits_for_its_report(answers, state, status):
    answers += [{"name": "d", "state": one, "steps": []} for one in ("running", "running", state)]
    done = CliRunner().invoke(remote, ["drill", "--json", *ELSEWHERE])
    assert (done.exit_code, json.loads(done.stdout)["state"]) == (status, state)


def test_drill_that_no_worker_starts_is_not_waited_for_for_ever(answers, monkeypatch):
    answers += [{"name": "d", "state": "running", "steps": []}] * 10
    monkeypatch.setattr(clock, "monotonic", lambda: -50.0 * len(answers))
    done = CliRunner().invoke(remote, ["drill", *ELSEWHERE])
    assert (done.exit_code, "Is `rs3gw worker` running?" in done.stderr) == (1, True)


def test_request_that_the_node_does_not_know_says_to_upgrade(api):
    response = api.post("/api/mirrors/eu/step-of-a-later-release")
    assert "upgrade it" in error_from_response(response.status_code, response.content).message


def test_policy_is_read_from_a_file_or_an_argument(with_url, tmp_path):
    policy = json.dumps({"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}})
    file = tmp_path / "policy.json"
    file.write_text(policy, encoding="utf-16")
    with_url("policies", "put", "file", str(file))
    with_url("policies", "put", "text", f"\ufeff{policy}")
    assert [row.document for row in S3Policy.objects.all()] == [policy, policy]
