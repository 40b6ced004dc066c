"""Remote commands against a stub node that returns canned responses and records requests."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from click.testing import CliRunner

from rs3gw.command_line.commands import remote
from rs3gw.common.releases import OLDEST_NEIGHBOUR

LONE_NODE = {"node_id": "a", "is_self": True, "level": OLDEST_NEIGHBOUR}


class _Handler(BaseHTTPRequestHandler):
    def _answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/api/cluster/nodes":
            status, headers, said = answer({"nodes": [LONE_NODE]})
        else:
            self.server.asked.append((self.command, self.path, json.loads(body or "null")))
            self.server.tokens.append(self.headers.get("Authorization"))
            status, headers, said = self.server.answers.pop(0)
        text = said if isinstance(said, bytes) else json.dumps(said).encode()
        self.send_response(status)
        for name, value in {"Content-Type": "application/json", **headers}.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = _answer  # noqa: N815  (the names that http.server asks for)

    def log_message(self, *_):
        pass


@pytest.fixture
def node():
    """A stand-in on loopback: put answers into `answers`, read requests in `asked`."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.asked, server.tokens, server.answers = [], [], []
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def run(node):
    def start(*words, env=None, text=None):
        given = {
            "RS3GW_URL": f"http://127.0.0.1:{node.server_port}",
            "RS3GW_TOKEN": "secret",
            **(env or {}),
        }
        return CliRunner().invoke(remote, words, env=given, input=text, prog_name="rs3gw")

    return start


def answer(said, status=200, **headers):
    return status, headers, said


def test_resource_names_are_url_encoded_in_request_paths(node, run):
    node.answers = [answer({"name": "a/b c"})]
    assert run("rules", "show", "a/b c").exit_code == 0
    assert node.asked == [("GET", "/api/rules/a%2Fb%20c/", None)]
    assert node.tokens == ["Token secret"]


def test_all_pages_of_a_list_are_shown_at_once(node, run):
    node.answers = [
        answer({"next": "http://other/api/rules/?limit=1&offset=1", "results": [{"name": "one"}]}),
        answer({"next": None, "results": [{"name": "two"}]}),
    ]
    found = run("rules", "--json")
    assert [rule["name"] for rule in json.loads(found.stdout)] == ["one", "two"]
    assert [path for _, path, _ in node.asked] == [
        "/api/rules/?limit=1000",
        "/api/rules/?limit=1&offset=1",
    ]


def test_refusal_prints_error_message_of_node(node, run):
    said = {"code": "Invalid", "message": "Look here.", "fields": {"filter": {"tags": ["No."]}}}
    node.answers = [answer(said, status=400)]
    refused = run("rules", "create", "a", "photos", "eu")
    assert refused.exit_code == 1
    assert refused.stderr == "Error: Look here.\n  filter: tags: No.\n"


def test_token_is_never_sent_to_another_address(node, run):
    node.answers = [answer({}, status=302, Location="http://127.0.0.1:9/")]
    refused = run("status")
    assert refused.exit_code == 1
    assert "http://127.0.0.1:9/" in refused.stderr
    assert len(node.asked) == 1


@pytest.mark.parametrize("url", ["ftp://node", "node:9000", "http://", "http://a:b@node/"])
def test_invalid_address_is_refused(run, url):
    refused = run("status", env={"RS3GW_URL": url})
    assert refused.exit_code == 1
    assert "https://node:9000" in refused.stderr


def test_unresponsive_node_times_out(run):
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as silent:
        refused = run("--timeout", "1", "--url", f"http://127.0.0.1:{silent.server_port}", "status")
    assert refused.exit_code == 1
    assert "within 1 seconds" in refused.stderr


def test_missing_address_or_token_error_says_what_to_provide(run):
    assert "--url https://" in run("status", env={"RS3GW_URL": ""}).stderr
    refused = run("status", env={"RS3GW_TOKEN": ""})
    assert refused.exit_code == 2
    assert "rs3gw login" in refused.stderr


@pytest.mark.parametrize("status", [200, 404])
def test_non_api_response_fails_with_hint_to_use_s3_port(node, run, status):
    node.answers = [answer(b"<h1>Hello</h1>", status=status)]
    refused = run("status")
    assert refused.exit_code == 1
    assert "S3 port" in refused.stderr


def test_invalid_token_file_is_not_sent(node, run):
    refused = run("status", env={"RS3GW_TOKEN": "user: alice\npassword: secret"})
    assert refused.exit_code == 1
    assert "secret" not in refused.stderr
    assert node.asked == []


PLAN = {
    "changes": [
        {
            "action": "create",
            "section": "access_keys",
            "name": "KEY",
            "values": {"secret_from_env": {"before": None, "after": "ALICE"}},
        }
    ],
    "unnamed": [],
}


def test_plan_with_changes_has_distinct_exit_status(node, run, tmp_path):
    file = tmp_path / "region.yaml"
    file.write_text("access_keys: {}")
    node.answers = [answer(PLAN), answer({"changes": [], "unnamed": []})]
    assert run("config", "plan", str(file)).exit_code == 2
    assert run("config", "plan", str(file)).exit_code == 0
    assert run("config", "plan").exit_code == 1


def test_apply_without_terminal_needs_explicit_confirmation(node, run, tmp_path):
    file = tmp_path / "region.yaml"
    file.write_text("access_keys: {}")
    node.answers = [answer(PLAN)]
    refused = run("config", "apply", str(file))
    assert refused.exit_code == 1
    assert "--yes" in refused.stderr
    assert [path for _, path, _ in node.asked] == ["/api/config/plan/"]


def test_only_the_secrets_that_the_plan_names_are_sent(node, run, tmp_path):
    file = tmp_path / "region.yaml"
    file.write_text("access_keys: {}")
    node.answers = [answer(PLAN), answer(PLAN)]
    env = {"ALICE": "of alice", "BOB": "of bob"}
    assert run("config", "apply", str(file), "--yes", env=env).exit_code == 0
    assert node.asked[-1][2]["secrets"] == {"ALICE": "of alice"}


def test_login_prompts_for_second_factor_when_required(node, run, tmp_path):
    file = tmp_path / "token"
    said = {"code": "SecondFactorNeeded", "message": "Send a code."}
    node.answers = [answer(said, status=401), answer({"token": "fresh"})]
    words = ["login", "--user", "alice", "--token-file", str(file)]
    assert run(*words, text="password\n123456\n").exit_code == 0
    assert file.read_text() == "fresh"
    assert file.stat().st_mode & 0o077 == 0
    assert node.asked[-1][2]["code"] == "123456"
    assert node.tokens == [None, None]


def test_arbitrary_api_request_can_be_sent(node, run):
    node.answers = [answer({"url": "x"}), answer([])]
    sent = run("api", "post", "/api/buckets/photos/presign/", "key=a=b", "expires_seconds:=60")
    assert json.loads(sent.stdout) == {"url": "x"}
    assert node.asked[0][2] == {"key": "a=b", "expires_seconds": 60}
    run("api", "get", "events", "key=ä b")
    assert node.asked[1][:2] == ("GET", "/api/events?key=%C3%A4+b")
    assert run("api", "get", "events", "key").exit_code == 2


@pytest.mark.parametrize(("words", "status"), [((), 0), (("--check",), 1)])
def test_sync_keeps_its_table_in_a_pipe_and_fails_only_with_check(node, run, words, status):
    node.answers = [
        answer({"links": [{"kind": "region", "destination": "eu", "is_in_sync": False}]})
    ]
    done = run("sync", *words)
    assert done.exit_code == status
    assert done.stdout.splitlines() == [
        "KIND    DESTINATION  IS IN SYNC  REASONS  NOTES",
        "region  eu           no          -        -",
    ]


def test_disk_is_named_by_its_path_and_limited_by_a_rate(node, run):
    node.answers = [answer({"results": [{"id": "d1", "path": "/mnt/a"}]}), answer({})]
    assert run("disks", "drain", "/mnt/a/", "--limit", "50MiB/s").exit_code == 0
    assert node.asked[1] == (
        "POST",
        "/api/disks/d1/drain/?node=a",
        {"limit_bytes_per_second": "50MiB/s"},
    )


def test_leave_waits_and_reports_a_failure(node, run):
    failed = {"finished_at": "now", "state": "failed", "error": "No room."}
    running = {"finished_at": None, "state": "running", "step": "copying"}
    running |= {"done": 1, "total": 2, "rate_per_second": 1}
    node.answers = list(map(answer, [{}, running, failed]))
    done = run("leave")
    assert (done.exit_code, done.stderr) == (1, "Error: a has not left: No room.\n")


def test_node_is_not_confirmed_without_yes(node, run):
    node.answers = [answer({"is_confirmed": False})]
    assert "--yes" in run("confirm", "--json").stderr
    assert [method for method, *_ in node.asked] == ["GET"]
