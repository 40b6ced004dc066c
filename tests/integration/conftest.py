"""One S3 server for the session, shared by the folders that copy to or from one."""

import pytest

from tests.integration.replication.regions.s3_endpoints.servers import start_server


@pytest.fixture(scope="session")
def server():
    made = start_server()
    yield made
    made.close()
