"""Reports the stage of a takeover of MinIO's drives as a finding of the overview.

In a takeover, a node copies the objects on the drives of a stopped MinIO into rs3gw. A "finding" is
one line on the admin's overview page. It is made from a condition in `declared`, and has a button
that leads to the page "Move from MinIO".
"""

from collections.abc import Iterator

from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.importing.drives.takeover_status import Stage, current


def findings() -> Iterator[Finding]:
    """Yield one finding about the takeover, until MinIO's files have been removed."""
    takeover = current()
    if takeover is None or takeover.stage is Stage.REMOVED:
        return
    condition, label = {
        Stage.MINIO_HAS_RUN: (declared.MINIO_HAS_RUN, "Show the copy"),
        Stage.CHECKING: (declared.MINIO_COPY_UNCHECKED, "Show the check"),
        Stage.WRONG: (declared.MINIO_WRONG_BYTES, "Show the objects"),
        Stage.INCOMPLETE: (declared.MINIO_COPY_INCOMPLETE, "Show the copy"),
        Stage.COPYING: (declared.MINIO_FILES, "Show the copy"),
        Stage.DONE: (declared.MINIO_FILES, "Remove MinIO's files"),
    }[takeover.stage]
    buttons = [Button(label, "admin:minio")]
    yield condition.finding(takeover.headline, advice=takeover.advice, buttons=buttons)
