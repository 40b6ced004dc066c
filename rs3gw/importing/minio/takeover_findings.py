"""Shows the progress or the problem of a takeover of MinIO's drives on the admin's overview page.

In a takeover, a node copies the objects on the drives of a stopped MinIO into rs3gw, checks the
copies against MinIO's checksums, and at last removes MinIO's files when the operator says so.

The overview page is a list of `Finding`s. Each is made from a *condition*, a kind of problem or
notice that is defined in `declared`. `minio_findings` calls this module for the takeover.
"""

from collections.abc import Iterator

from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.importing.drives.takeover_status import Stage, current


def findings() -> Iterator[Finding]:
    """Yield one finding about the takeover, if there is a takeover that is not over yet."""
    # `current` gives the takeover's stage, and a headline and advice that fit the stage.
    takeover = current()
    if takeover is None or takeover.stage is Stage.REMOVED:
        return
    # The condition to report in each stage, and the label of the finding's button.
    condition, label = {
        # MinIO has been started again, and has used the drives since they were scanned.
        Stage.MINIO_HAS_RUN: (declared.MINIO_HAS_RUN, "Show the copy"),
        Stage.CHECKING: (declared.MINIO_COPY_UNCHECKED, "Show the check"),
        # Some copies have wrong bytes, and could not be repaired.
        Stage.WRONG: (declared.MINIO_WRONG_BYTES, "Show the objects"),
        # Some objects are not copied or may be missing, and the operator must act.
        Stage.INCOMPLETE: (declared.MINIO_COPY_INCOMPLETE, "Show the copy"),
        # In the two stages below, nothing is wrong, but MinIO's files are still on the drives.
        Stage.COPYING: (declared.MINIO_FILES, "Show the copy"),
        Stage.DONE: (declared.MINIO_FILES, "Remove MinIO's files"),
    }[takeover.stage]
    # The button leads to the admin's page "Move from MinIO".
    buttons = [Button(label, "admin:minio")]
    yield condition.finding(takeover.headline, advice=takeover.advice, buttons=buttons)
