"""Filters: which objects a rule selects.

A filter has conditions on key, tags, size, type and metadata, which must all hold, and other
filters of which all, one, or none must match. The empty filter selects everything. An event that
deletes an object repeats the object's properties, so the delete goes exactly where the object went.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

from rs3gw.common.typed_values import wildcard_problem

DEPTH_MAX = 8
PARTS_MAX = 100
_PLAIN = {"prefix": str, "skips_sse_kms": bool}
_MAPS = ("tags", "metadata")
_SIZES = ("size_min", "size_max")
_LISTS = ("and", "or", "not")


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectProperties:
    """The properties of an object that filters check.

    `content_type` may have parameters. Names in `metadata` are lower-case, without `x-amz-meta-`.
    """

    key: str
    tags: Mapping[str, str] = field(default_factory=dict)
    size_bytes: int = 0
    content_type: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    has_named_key: bool = False


@dataclass(frozen=True, slots=True)
class ReplicationFilter:
    """Conditions on an object, which must all hold.

    Attributes:
        parts: Filters that must match too.
        any_of: Filters of which one must match, if there are any.
        none_of: Filters that must not match.
        content_types: Patterns such as `image/*`, of which one must match the media type.
        skips_sse_kms: Whether objects under a named key are left out.
    """

    key_prefix: str = ""
    required_tags: tuple[tuple[str, str], ...] = ()
    parts: tuple[ReplicationFilter, ...] = ()
    any_of: tuple[ReplicationFilter, ...] = ()
    none_of: tuple[ReplicationFilter, ...] = ()
    size_min_bytes: int = 0
    size_max_bytes: int | None = None
    content_types: tuple[str, ...] = ()
    required_metadata: tuple[tuple[str, str], ...] = ()
    skips_sse_kms: bool = False

    @classmethod
    def prefix(cls, key_prefix: str) -> ReplicationFilter:
        return cls(key_prefix=key_prefix)

    @classmethod
    def tags(cls, required: Iterable[tuple[str, str]]) -> ReplicationFilter:
        return cls(required_tags=tuple(sorted(required)))

    @classmethod
    def size(cls, min_bytes: int = 0, max_bytes: int | None = None) -> ReplicationFilter:
        return cls(size_min_bytes=min_bytes, size_max_bytes=max_bytes)

    @classmethod
    def content_type(cls, *patterns: str) -> ReplicationFilter:
        """Select objects of one of these media types, such as `image/*`."""
        return cls(content_types=tuple(sorted(pattern.lower() for pattern in patterns)))

    @classmethod
    def metadata(cls, required: Iterable[tuple[str, str]]) -> ReplicationFilter:
        pairs = ((name.lower(), text) for name, text in required)
        return cls(required_metadata=tuple(sorted(pairs)))

    @classmethod
    def and_(cls, filters: Sequence[ReplicationFilter]) -> ReplicationFilter:
        return cls(parts=tuple(filters))

    @classmethod
    def or_(cls, filters: Sequence[ReplicationFilter]) -> ReplicationFilter:
        """Select what at least one of `filters` selects."""
        if not filters:
            raise ValueError('"or" needs at least one filter')
        return cls(any_of=tuple(filters))

    @classmethod
    def not_(cls, excluded: ReplicationFilter) -> ReplicationFilter:
        return cls(none_of=(excluded,))

    def matches(self, key: str, tags: Mapping[str, str]) -> bool:
        """Return whether the filter selects an object of which only key and tags are known."""
        return self.accepts(ObjectProperties(key=key, tags=tags))

    def accepts(self, facts: ObjectProperties) -> bool:
        return self.mismatch(facts) == ""

    def mismatch(self, facts: ObjectProperties) -> str:
        """Return a readable reason why the filter does not select an object; "" if it does."""
        if reason := self._failed_condition(facts):
            return reason
        if self.skips_sse_kms and facts.has_named_key:
            return "it is encrypted with SSE-KMS"
        for part in self.parts:
            if reason := part.mismatch(facts):
                return reason
        if self.any_of and not any(part.accepts(facts) for part in self.any_of):
            return "none of the alternatives matches"
        if any(part.accepts(facts) for part in self.none_of):
            return "it is excluded"
        return ""

    def _failed_condition(self, facts: ObjectProperties) -> str:
        if not facts.key.startswith(self.key_prefix):
            return f"the key does not start with {self.key_prefix!r}"
        for name, value in self.required_tags:
            if facts.tags.get(name) != value:
                return f"the tag {name} is not {value!r}"
        for name, value in self.required_metadata:
            if facts.metadata.get(name) != value:
                return f"the metadata {name} is not {value!r}"
        if facts.size_bytes < self.size_min_bytes:
            return f"it is smaller than {self.size_min_bytes} bytes"
        if self.size_max_bytes is not None and facts.size_bytes > self.size_max_bytes:
            return f"it is larger than {self.size_max_bytes} bytes"
        media_type = facts.content_type.partition(";")[0].strip().lower()
        if self.content_types and not any(fnmatchcase(media_type, p) for p in self.content_types):
            return f"its type is not {' or '.join(self.content_types)}"
        return ""

    def depends_on_tags(self) -> bool:
        """Return whether a change of tags can change the result."""
        inner = (*self.parts, *self.any_of, *self.none_of)
        return bool(self.required_tags) or any(part.depends_on_tags() for part in inner)

    def fixed_prefix(self) -> str:
        """Return a prefix that all selected keys have."""
        prefixes = [self.key_prefix, *(part.fixed_prefix() for part in self.parts)]
        return max(prefixes, key=len)

    def warnings(self) -> list[str]:
        """Return a sentence for each prefix that looks like a pattern."""
        inner = (
            one for part in (*self.parts, *self.any_of, *self.none_of) for one in part.warnings()
        )
        return list(filter(None, (wildcard_problem(self.key_prefix), *inner)))

    def key_prefixes(self) -> list[str]:
        """Return sorted prefixes; each selected key starts with exactly one of them."""
        choices = [[self.key_prefix], *(part.key_prefixes() for part in self.parts)]
        if self.any_of:
            choices.append([prefix for part in self.any_of for prefix in part.key_prefixes()])
        disjoint: list[str] = []
        for prefix in sorted(max(choices, key=lambda prefixes: min(map(len, prefixes)))):
            if not disjoint or not prefix.startswith(disjoint[-1]):
                disjoint.append(prefix)
        return disjoint

    def to_json(self) -> dict[str, Any]:
        """Return a JSON object; an empty one selects everything."""
        value: dict[str, Any] = {
            "prefix": self.key_prefix,
            "tags": dict(self.required_tags),
            "metadata": dict(self.required_metadata),
            "size_min": self.size_min_bytes,
            "content_type": list(self.content_types),
            "skips_sse_kms": self.skips_sse_kms,
            "and": [part.to_json() for part in self.parts],
            "or": [part.to_json() for part in self.any_of],
            "not": [part.to_json() for part in self.none_of],
        }
        value = {name: content for name, content in value.items() if content}
        return value if self.size_max_bytes is None else value | {"size_max": self.size_max_bytes}

    @classmethod
    def from_json(cls, value: Mapping[str, Any], *, depth: int = 0) -> ReplicationFilter:
        """Read the filter that `to_json` wrote.

        Raises:
            ValueError: A member is unknown or has the wrong type, or filters are nested too deeply;
                the message names it.
        """
        _validate_fields(value, depth)
        if not value:
            return cls()
        inner = {
            name: tuple(cls.from_json(part, depth=depth + 1) for part in value.get(name, []))
            for name in _LISTS
        }
        patterns, metadata = value.get("content_type", []), _sorted_pairs(value.get("metadata", {}))
        return cls(
            key_prefix=value.get("prefix", ""),
            required_tags=_sorted_pairs(value.get("tags", {})),
            parts=inner["and"],
            any_of=inner["or"],
            none_of=inner["not"],
            size_min_bytes=value.get("size_min", 0),
            size_max_bytes=value.get("size_max"),
            content_types=tuple(sorted(str(pattern).lower() for pattern in patterns)),
            required_metadata=tuple((name.lower(), text) for name, text in metadata),
            skips_sse_kms=value.get("skips_sse_kms", False),
        )


def _sorted_pairs(value: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    return tuple(sorted((str(name), str(text)) for name, text in value.items()))


def _validate_fields(value: Mapping[str, Any], depth: int) -> None:
    if not isinstance(value, Mapping):
        raise ValueError("a filter must be a JSON object")
    if depth > DEPTH_MAX:
        raise ValueError(f"filters nest at most {DEPTH_MAX} deep")
    for name, content in value.items():
        if name in _PLAIN:
            is_valid = isinstance(content, _PLAIN[name])
        elif name in _MAPS:
            is_valid = isinstance(content, Mapping)
        elif name in _SIZES:
            is_valid = type(content) is int and content >= 0
        elif name in _LISTS or name == "content_type":
            is_valid = isinstance(content, list) and len(content) <= PARTS_MAX
            is_valid = is_valid and (name != "or" or bool(content))
        else:
            known = ", ".join([*_PLAIN, *_MAPS, *_SIZES, "content_type", *_LISTS])
            raise ValueError(f"{name} is not known; a filter has {known}")
        if not is_valid:
            raise ValueError(f"{name} has a value of the wrong type")
