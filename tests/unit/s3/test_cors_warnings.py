"""An origin that no browser sends gets a warning."""

import pytest

from rs3gw.s3.core.cors_rules import CorsRule, warnings


@pytest.mark.parametrize(
    "origin",
    ["a.test", "https://a.test/", "https://a.test/*", "https://A.test", "https://a.test:443"],
)
def test_origin_that_cannot_match_gets_a_warning(origin):
    assert origin in warnings([CorsRule(origins=(origin,), methods=("GET",))])[0]


def test_origins_that_browsers_send_get_no_warning():
    origins = (
        "*",
        "*.test",
        "null",
        "https://*.test",
        "http://[::1]:8080",
        "capacitor://localhost",
    )
    assert warnings([CorsRule(origins=origins, methods=("GET",))]) == []
