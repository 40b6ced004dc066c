"""The nodes that most of these tests share."""

import pytest


@pytest.fixture(scope="module")
def pair(clusters):
    """Two nodes in async mode."""
    # A busy machine may need long for what a test does while nothing arrives.
    patient = {"RS3GW_CATCH_UP_WAIT": "1h"}
    running = clusters.get(
        topology="us-east-1:2", mode="async", settings=patient, separate_workers=True
    )
    running.wait_healthy()
    return running
