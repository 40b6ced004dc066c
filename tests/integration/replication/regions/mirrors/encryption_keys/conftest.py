"""Two regions with keyrings of their own; alice has the bucket `files` in the first."""

from base64 import b64encode
from contextlib import contextmanager

import pytest
from django.conf import settings as current

from rs3gw.common import clock
from rs3gw.kms import key_trials
from tests.simulation.regions.sites import Site


@pytest.fixture
def us(regions, monkeypatch):
    entered = Site.entered

    @contextmanager
    def with_keyring(site):
        before = current.RS3GW_KEYRING
        own = f"first = {b64encode(site.region.encode().ljust(32)).decode()}"
        current.RS3GW_KEYRING = getattr(site, "keyring", "OWN").replace("OWN", own)
        try:
            with entered(site):
                yield site
        finally:
            current.RS3GW_KEYRING = before

    monkeypatch.setattr(Site, "entered", with_keyring)
    monkeypatch.setattr(key_trials, "PATIENCE_SECONDS", 60)
    regions[0].put("files")
    return regions[0]


@pytest.fixture
def eu(us, regions):
    return regions[1]


@pytest.fixture
def skip_seconds(monkeypatch):
    def skip(seconds):
        monotonic = clock.monotonic
        monkeypatch.setattr(clock, "monotonic", lambda: monotonic() + seconds)

    return skip
