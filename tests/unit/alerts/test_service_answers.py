"""Errors and waits in the answers of webhooks."""

import pytest

from rs3gw.alerts.core.service_answers import reports_failure, retry_after_seconds


@pytest.mark.parametrize(
    ("name", "path", "good", "bad"),
    [
        ("teams", "", "1", "Summary or Text is required."),
        ("json", "", '{"ok": false}', "Microsoft Teams endpoint returned HTTP error 429"),
        ("json", "", '{"errcode": 0, "errmsg": "ok"}', '{"errcode": 45009, "errmsg": "limit"}'),
        ("json", "open-apis/bot/v2/hook/1", '{"code": 0}', '{"code": 19002}'),
        ("slack", "", "ok, no errors", "channel_not_found"),
        ("slack", "", '{"success": true, "error": null}', '{"success": false}'),
        ("telegram", "", '{"ok": true, "result": {"text": "failed"}}', '{"ok": false}'),
        ("google-chat", "", '{"text": "A disk has failed, and', '{"error": {"code": 429}}'),
        ("pagerduty", "", '{"status": "success"}', '{"status": "invalid event"}'),
    ],
)
def test_error_in_the_body_is_told_from_success(name, path, good, bad):
    channel = {"url": f"http://127.0.0.1:9/{path}", "format_name": name}
    assert reports_failure(bad, **channel)
    assert not reports_failure(good, **channel)


@pytest.mark.parametrize(
    ("header", "body", "seconds"),
    [
        ("120", "", 120),
        ("Thu, 01 Jan 1970 00:10:00 GMT", "", 500),
        ("1", '{"parameters": {"retry_after": 7.5}}', 7.5),
        ("9" * 400, "", 6 * 3600),
        *((text, "", 0) for text in ("", "soon", "-5", "nan")),
    ],
)
def test_wait_is_read_and_bounded(header, body, seconds):
    assert retry_after_seconds(header, body, now=100.0) == seconds
