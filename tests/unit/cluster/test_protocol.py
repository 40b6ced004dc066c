"""Protocol version negotiation between releases."""

import pytest

from cluster.core import protocol_versions


@pytest.mark.parametrize(
    ("own", "theirs", "version"),
    [
        ((1, 1), "", 1),
        ((1, 1), "1-2", 1),
        ((1, 3), "2-4", 3),
        ((2, 3), "", 0),
        ((2, 3), "4-5", 0),
        ((1, 1), "nonsense", 0),
    ],
)
def test_highest_common_protocol_version_is_chosen(monkeypatch, own, theirs, version):
    monkeypatch.setattr(protocol_versions, "OLDEST", own[0])
    monkeypatch.setattr(protocol_versions, "NEWEST", own[1])

    assert protocol_versions.negotiate(theirs) == version
