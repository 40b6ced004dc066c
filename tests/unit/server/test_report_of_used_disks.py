"""What `rs3gw setup` says of disks that have files already."""

import json

from rs3gw.setup import setup_report
from rs3gw.setup.node_files import NodeFiles
from rs3gw.setup.setup_steps import Outcome
from rs3gw.storage.core.disk_states import MARKER_NAME


def test_join_names_the_next_step_for_each_used_disk(tmp_path):
    own, other, empty = (tmp_path / name for name in ("own", "other", "empty"))
    for disk in (own, other):
        disk.mkdir()
        (disk / MARKER_NAME).write_text(json.dumps({"node_id": disk.name, "disk_id": "0a"}))
    files = NodeFiles.in_folder(tmp_path)
    files.settings.write_text(f"RS3GW_CLUSTER_NODE_ID=own\nRS3GW_BODY_DIRS={own},{other},{empty}\n")

    said = "\n".join(setup_report.summary(files, Outcome.JOINED))

    assert f"takes back {own} with" in said and "rs3gw unknown-files" in said
    assert f"rs3gw disks add {other}" in said and str(empty) not in said
