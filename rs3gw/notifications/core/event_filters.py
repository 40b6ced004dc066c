"""The notification rules of a bucket: which events of which keys go to which target."""

import json
from dataclasses import dataclass
from functools import cached_property, lru_cache
from urllib.parse import quote_plus

GROUPS = {
    "ObjectCreated": ("Put", "Post", "Copy", "CompleteMultipartUpload"),
    "ObjectRemoved": ("Delete", "DeleteMarkerCreated"),
    "LifecycleExpiration": ("Delete", "DeleteMarkerCreated"),
    "ObjectTagging": ("Put", "Delete"),
    # MinIO's events for reads. `mc event add` asks for them by default.
    "ObjectAccessed": ("Get", "Head"),
}
# Event types that a rule may subscribe to, and the events that each matches.
EVENTS = {
    **{f"s3:{group}:*": {f"{group}:{one}" for one in names} for group, names in GROUPS.items()},
    **{f"s3:{group}:{one}": {f"{group}:{one}"} for group in GROUPS for one in GROUPS[group]},
    "s3:ObjectAcl:Put": {"ObjectAcl:Put"},
    "s3:LifecycleTransition": {"LifecycleTransition"},
}

# Further event types that match an event, if its target has MinIO's format.
_MINIO_ALIASES = {
    "ObjectTagging:Put": {"s3:ObjectCreated:*"},
    "ObjectTagging:Delete": {"s3:ObjectCreated:*"},
    **{
        f"LifecycleExpiration:{one}": {"s3:ObjectRemoved:*", f"s3:ObjectRemoved:{one}"}
        for one in GROUPS["LifecycleExpiration"]
    },
}


@dataclass(frozen=True, kw_only=True)
class Rule:
    """One configuration of S3's document.

    Attributes:
        element: `Queue`, `Topic` or `CloudFunction`.
        target: The name of the target in `arn`.
        filters: Values by `prefix` or `suffix`, in the case in which the client wrote these names.
    """

    rule_id: str
    element: str = "Queue"
    arn: str
    target: str = ""
    events: list[str]
    filters: dict[str, str]

    @cached_property
    def event_names(self) -> set[str]:
        return {name for event in self.events for name in EVENTS.get(event, ())}

    @cached_property
    def prefix_and_suffix(self) -> tuple[str, str]:
        """The prefix and the suffix."""
        filters = {name.lower(): value for name, value in self.filters.items()}
        return filters.get("prefix", ""), filters.get("suffix", "")

    def matches(self, event_name: str, key: str, *, as_minio: bool = False) -> bool:
        prefix, suffix = self.prefix_and_suffix
        is_wanted = event_name in self.event_names or (
            as_minio and not _MINIO_ALIASES.get(event_name, set()).isdisjoint(self.events)
        )
        # Filters for AWS are URL-encoded, those for MinIO are not.
        return is_wanted and any(
            text.startswith(prefix) and text.endswith(suffix)
            for text in (key, quote_plus(key, safe="/"))
        )

    def overlaps(self, other: Rule) -> bool:
        """Return whether both rules could send the same event to the same target."""
        (prefix, suffix), (other_prefix, other_suffix) = (
            self.prefix_and_suffix,
            other.prefix_and_suffix,
        )
        return (
            self.target == other.target
            and not self.event_names.isdisjoint(other.event_names)
            and (prefix.startswith(other_prefix) or other_prefix.startswith(prefix))
            and (suffix.endswith(other_suffix) or other_suffix.endswith(suffix))
        )


@lru_cache(maxsize=1024)
def parse_rules(setting: str) -> tuple[Rule, ...]:
    """Return the rules in `Bucket.notification`."""
    return tuple(Rule(**fields) for fields in json.loads(setting or "[]"))
