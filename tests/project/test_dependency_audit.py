"""The audit of dependencies finds known vulnerabilities."""

from tests.tools import audit


def test_audit_reports_vulnerable_pinned_version():
    pins = audit.pins_in("django==5.2.1 \\\n    --hash=sha256:00\n# via x\nRequests[socks]==2.0\n")
    advisories = [
        {"id": "B", "v": "<5.2.2"},
        {"id": "A", "v": ">=5.2,<5.2.2"},
        {"id": "C", "v": "<5"},
    ]

    assert pins == {"django": "5.2.1", "requests": "2.0"}
    assert audit.holes_of(pins["django"], advisories) == ["A", "B"]
    assert audit.holes_of("5.2.2", advisories) == []
