"""The code of earlier releases."""

import io
import subprocess
import tarfile

from tests.helpers.source_files import ROOT

# Commits whose data this release takes over.
RELEASED = "24eb8f0e9219435a225ed7c871f4217345bb757f"
FORMAT_2 = "319fd02df2d0768f80c777ace35058abfed47761"
FORMAT_3 = "1901a5e790187447cc9fe84342f9c84fc20ddcd8"
FORMAT_4 = "807d75d16949218744da550ea446f9b2ffe581de"
FORMAT_5 = "bb614e835d302a809d439bcb00b8c411720e0113"
FORMAT_6 = "6287348a66318e7aedf95d77aee733fd4a845956"
FORMAT_7 = "1321a8bbdb578535462f0d989534f3e9b26e41c6"
# The only one whose running nodes it works beside.
FORMAT_8 = "c059c8db777d3fbd71266dcbb9d49d6362960799"


def code_of(commit, place):
    """Unpack the code of a commit, and return its `manage.py`."""
    words = ["git", "-C", str(ROOT), "archive", commit, "--", "manage.py", "CHANGELOG.md"]
    words += ["rs3gw", "cluster", "replication", "templates", "docker"]
    done = subprocess.run(words, capture_output=True, check=False)
    assert not done.returncode, (
        f"This test starts the code of commit {commit[:7]}, which this clone does not have. Fetch "
        f"the whole history: git fetch --unshallow\n{done.stderr.decode()}"
    )
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        archive.extractall(place, filter="data")
    return place / "manage.py"
