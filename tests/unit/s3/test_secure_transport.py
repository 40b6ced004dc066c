"""Which requests count as secure transport."""

import pytest

from rs3gw.s3.core.secure_transport import is_secure

ELSEWHERE = "203.0.113.7"


@pytest.mark.parametrize(
    ("expected", "headers", "about"),
    [
        (False, {}, {}),
        (False, {"host": "store.test:9000"}, {"public_url": "https://admin.test"}),
        (False, {"host": "store.test"}, {"public_url": "http://store.test"}),
        (False, {"x-forwarded-proto": "http"}, {"peer_address": "127.0.0.1"}),
        (False, {"x-forwarded-proto": "http, https"}, {}),
        (False, {"forwarded": "for=10.1.1.1;proto=http"}, {"peer_address": "::1"}),
        (False, {"host": "127.0.0.1.test"}, {}),
        (False, {"host": "["}, {}),
        (True, {}, {"scheme": "https"}),
        (True, {}, {"peer_address": "127.0.0.1"}),
        (True, {}, {"peer_address": "::ffff:127.0.0.1"}),
        (True, {"host": "localhost:9000"}, {}),
        (True, {"host": "photos.s3.localhost:9000"}, {}),
        (True, {"host": "[::1]:9000"}, {}),
        (True, {"x-forwarded-proto": "HTTPS"}, {}),
        (True, {"x-forwarded-proto": "https, http"}, {}),
        (True, {"forwarded": 'for="[::1]";proto="https";host=store.test'}, {}),
        (True, {"host": "Store.test"}, {"public_url": "https://store.test/"}),
    ],
)
def test_tls_localhost_and_proxy_header_count_as_secure_transport(expected, headers, about):
    asked = {"scheme": "http", "peer_address": ELSEWHERE, "public_url": ""} | about
    assert is_secure(headers, **asked) is expected
