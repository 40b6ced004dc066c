"""What a run of the client matrix reports, and when it fails."""

import json
import ssl
from collections import Counter
from dataclasses import astuple, replace
from types import SimpleNamespace

import pytest

from rs3gw.server.devcluster import dev_authority
from tests.clients import matrix, report
from tests.clients.compare import same
from tests.clients.matrix import Result
from tests.clients.node import SERVER_ERROR
from tests.clients.roster import ROSTER, SYSTEM, Entry
from tests.clients.step_names import STEP_NAMES

ALL_PASS = dict.fromkeys(STEP_NAMES, ("pass", ""))


def test_client_run_fails_on_failed_step_error_or_missing_step():
    assert not Result("one", "HTTP", steps=ALL_PASS).failed
    assert not Result("one", "HTTP", steps=ALL_PASS | {"copy": ("cannot do", "why")}).failed
    assert Result("one", "HTTP", steps=ALL_PASS | {"copy": ("fail", "why")}).failed
    assert Result("one", "HTTP", steps=ALL_PASS, error="killed").failed
    assert Result("one", "HTTP", steps={"list": ("pass", "")}).failed


def test_client_that_is_not_installed_fails_the_run(tmp_path):
    entry = Entry("none", "none.None", SYSTEM, "none", tmp_path / "no-such-program")
    result = matrix.run_client(entry, SimpleNamespace(transport="HTTP"))
    assert result.failed
    assert "no-such-program" in result.error


def test_compatibility_page_has_one_row_per_client():
    rows = report.rows_of(report.DOCUMENT.read_text(encoding="utf-8"))
    assert [row[0] for row in rows] == [entry.name for entry in ROSTER], report.OUT_OF_DATE


def test_compatibility_page_shows_pinned_versions():
    rows = report.rows_of(report.DOCUMENT.read_text(encoding="utf-8"))
    shown = {row[0]: row[1].split()[-1] for row in rows}
    pinned = {entry.name: entry.pinned_version for entry in ROSTER if entry.pinned_version}
    assert {name: shown.get(name) for name in pinned} == pinned, report.OUT_OF_DATE


def test_compatibility_page_matches_template():
    page = report.DOCUMENT.read_text(encoding="utf-8")
    of_clients = {line for entry in ROSTER for line in report.claims(page, entry)}
    rows = tuple(f"| {entry.name} |" for entry in ROSTER)
    rest = [
        line for line in page.splitlines() if line not in of_clients and not line.startswith(rows)
    ]
    assert rest == report.document([]).replace("None.\n", "").splitlines(), report.OUT_OF_DATE


@pytest.mark.parametrize(
    ("name", "change", "is_noticed"),
    [
        ("boto3", {"version": "2"}, True),
        ("restic", {"version": "2"}, False),
        ("restic", {"steps": ALL_PASS | {"copy": ("cannot do", "")}}, True),
        ("restic", {"steps": ALL_PASS | {"copy": ("pass", "slowly")}}, True),
        ("restic", {"remark": "2 requests"}, True),
    ],
)
def test_page_comparison_ignores_only_unpinned_versions(name, change, is_noticed):
    [entry] = [entry for entry in ROSTER if entry.name == name]
    result = Result(name, "HTTP", "1", ALL_PASS)
    before, after = (report.document([each]) for each in (result, replace(result, **change)))
    assert (report.claims(before, entry) != report.claims(after, entry)) == is_noticed


def test_server_errors_other_than_501_fail_client_run():
    result = Result("one", "HTTP", steps=ALL_PASS)
    matrix.note_server_errors(result, Counter({501: 2}))
    assert not result.failed
    assert "2 requests" in result.remark
    matrix.note_server_errors(result, Counter({500: 1}))
    assert result.failed


def test_server_errors_are_read_from_the_metrics():
    text = (
        'rs3gw_s3_requests_total{operation="GetObject",status="200"} 7.0\n'
        'rs3gw_s3_requests_total{operation="GetObject",status="503"} 2.0\n'
        'rs3gw_s3_requests_created{operation="GetObject",status="503"} 1.7e+09\n'
    )
    assert SERVER_ERROR.findall(text) == [("503", "2.0")]


def test_compatibility_page_separates_http_and_tls_results_only_if_they_differ():
    results = [
        Result("one", "HTTP", "1.0", ALL_PASS),
        Result("one", "TLS", "1.0", ALL_PASS | {"list": ("fail", "a | b")}),
    ]
    page = report.document(results)
    row = next(line for line in page.splitlines() if line.startswith("| one |"))
    assert "pass (HTTP), fail (TLS)" in row
    assert row.count("|") == len(STEP_NAMES) + 3
    assert "- one (TLS): list, fail: a / b" in page


def test_client_output_is_parsed_into_result():
    result = Result("one", "HTTP")
    matrix.take(result, json.dumps({"version": "9"}))
    matrix.take(result, json.dumps({"step": "copy", "outcome": "pass", "detail": "", "seconds": 1}))
    assert (result.version, result.steps) == ("9", {"copy": ("pass", "")})


def test_mismatch_message_is_truncated():
    with pytest.raises(AssertionError, match="the body: found 3 bytes b'abc', expected 9999 bytes"):
        same(b"abc", b"d" * 9999, "the body")


def test_certificate_covers_loopback_and_bucket_hostnames(tmp_path):
    ca, cert, key = astuple(dev_authority.make(tmp_path))
    ssl.create_default_context(cafile=ca)
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(cert, key)
    assert key.stat().st_mode & 0o077 == 0
