"""When a new measurement of free space is worth a write."""

# Changes below this part of the total size are not stored, so that an idle node writes nothing.
STORED_CHANGE_FRACTION_MIN = 0.005
