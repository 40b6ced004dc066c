"""Released routes and fields, commands and flags, settings, and metrics with their labels stay."""

import pytest

from tests.tools import released_names


@pytest.mark.parametrize("kind", released_names.KINDS)
def test_every_released_name_still_exists(db, kind):
    assert released_names.missing(kind) == []
