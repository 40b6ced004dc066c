"""Hooks from the log to bucket notifications; `rs3gw.wiring` connects the slots."""

from replication.core.events import ReplicationEvent
from rs3gw.common.slots import Slot
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket

# The key of a payload under which an event carries its notifications to the members.
NOTIFY = "notify"
# The setting of a bucket that holds its rules.
SETTING = "notification"

# Queues the notifications of an event that enters the region here; returns the event with them.
attach: Slot[[ReplicationEvent, Bucket], ReplicationEvent] = Slot()
# Queues the notifications that the event of a member carries.
receive: Slot[[ReplicationEvent], None] = Slot()
# Called with the incarnation of a bucket, in the transaction that stores its rules.
rules_saved: Slot[[str, Stamp], None] = Slot()
# Starts to send waiting notifications; returns whether there are any.
wake: Slot[[], bool] = Slot()
# Returns the first and last id of the log's rows that are still to be searched for notifications.
unscanned_rows: Slot[[], tuple[int, int] | None] = Slot()
