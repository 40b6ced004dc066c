"""Compares what a client does with what docs/reference/s3-clients.md says of it."""

from tests.clients import matrix, report


def assert_as_documented(entry, server):
    result = matrix.run_client(entry, server)

    assert not result.failed, f"{report.line(result)}\n{result.stderr[-4000:]}"
    written = report.claims(report.DOCUMENT.read_text(encoding="utf-8"), entry)
    found = report.claims(report.document([result]), entry)
    assert written == found, f"{report.OUT_OF_DATE}\nwritten: {written}\nfound: {found}"
