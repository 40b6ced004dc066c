"""Settings that hold a URL work, or are refused at the start."""

import pytest

from rs3gw.common.environment import urls
from rs3gw.common.environment.database_url import database_settings
from rs3gw.common.errors import SettingError


@pytest.mark.parametrize(
    ("read", "given", "expected"),
    [
        (urls.public_url, "https://S3.Example.com:443/", "https://s3.example.com"),
        (urls.public_url, "http://[::1]:9000", "http://[::1]:9000"),
        (urls.origin, "https://*.example.com/admin/", "https://*.example.com"),
        (urls.domain, "https://S3.example.com:9000/", "s3.example.com"),
        (urls.domain, "*.s3.example.com.", "s3.example.com"),
        (urls.issuer, "https://id/realm/", "https://id/realm/"),
        (urls.issuer, "https://id/realm/.well-known/openid-configuration", "https://id/realm"),
    ],
)
def test_url_is_normalized_to_form_that_clients_send(read, given, expected):
    assert read("NAME", given) == expected


@pytest.mark.parametrize(
    ("read", "given", "advice"),
    [
        (urls.public_url, "https://example.com/storage", "such as https://example.com. "),
        (urls.public_url, "https://example.com?a=b", "only scheme, host and port"),
        (urls.public_url, "https://example.com#a", "only scheme, host and port"),
        (urls.public_url, "https://user:sesame@example.com", "only scheme, host and port"),
        (urls.public_url, "https://example.com:99999", "port up to 65535"),
        (urls.public_url, "https:///storage", "https://host"),
        (urls.domain, "example.com/s3", "one host name"),
        (urls.domain, "a.example.com,b.example.com", "one host name"),
        (urls.issuer, "https://[id/realm", "host and port"),
        (urls.check_redis, "redis://:sesame@host/queue", "number of a database"),
        (urls.check_redis, "redis://:open/sesame@host/0", "write / as %2F"),
    ],
)
def test_invalid_url_is_refused_without_revealing_password(read, given, advice):
    with pytest.raises(SettingError) as refused:
        read("NAME", given)
    assert advice in refused.value.message
    assert "sesame" not in refused.value.message


@pytest.mark.parametrize(
    "url",
    [
        "postgres://user:open#sesame@host/name",
        "postgres://user:sesame@host:port/name",
        "postgres://host?password=sesame",
        "app:sesame@db:5432/rs3gw",
    ],
)
def test_invalid_database_url_is_refused_without_revealing_password(url):
    with pytest.raises(SettingError, match="RS3GW_DATABASE_URL") as refused:
        database_settings(url, connections_max=2)
    assert "sesame" not in refused.value.message
