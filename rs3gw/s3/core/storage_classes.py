"""How clients see storage classes: objects of every class can be read at once."""

STORAGE_CLASSES = frozenset(
    {
        "STANDARD", "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING",
        "GLACIER", "DEEP_ARCHIVE", "GLACIER_IR", "EXPRESS_ONEZONE", "OUTPOSTS", "SNOW",
    }
)  # fmt: skip

# Clients consider objects of these classes archived, and do not download them...
_ARCHIVED = frozenset({"GLACIER", "DEEP_ARCHIVE"})
# ... unless `x-amz-restore` says that a readable copy exists.
RESTORED = 'ongoing-request="false", expiry-date="Fri, 31 Dec 9999 23:59:59 GMT"'


def class_for_listing(label: str) -> str:
    """Return the storage class for listings, where no header says that an object is readable."""
    return "GLACIER_IR" if label in _ARCHIVED else label


def restore_header(label: str) -> str:
    """Return the value of `x-amz-restore`; "" for no such header."""
    return RESTORED if label in _ARCHIVED else ""
