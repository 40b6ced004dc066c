"""Where the log calls bucket notifications; `rs3gw.notifications` sets these when it starts."""

from collections.abc import Callable

from replication.core.events import ReplicationEvent
from rs3gw.storage.models import Bucket

# The key of a payload under which an event carries its notifications to the members.
NOTIFY = "notify"

# Queues the notifications of an event that enters the region here; returns the event with them.
attach: Callable[[ReplicationEvent, Bucket], ReplicationEvent]
# Queues the notifications that the event of a member carries.
receive: Callable[[ReplicationEvent], None]
# Starts to send waiting notifications; returns whether there are any.
wake: Callable[[], bool]
