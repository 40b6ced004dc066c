"""Merges concurrent changes of a person part by part, so that none undoes another.

Each part has a version: how often it was closed (by a block, a demotion or a new secret), and how
often it was changed. The higher version wins, so closing wins over any concurrent opening.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from rs3gw.people.core.roles import Role

Login = Mapping[str, Any]
Part = dict[str, Any]
VERSIONS = "versions"
# The rank of the last value without versions. Only versions that began there can be compared.
_SINCE = "since"
_CHANGES_PER_GENERATION = 1_000_000
_RIGHTS = ("is_active", "is_staff", "is_superuser", "groups", "needs_second_factor")
_ALONE = ("is_active", "needs_second_factor", "factors", "email", "first_name", "last_name")
_PARTS = {
    "password": ("password", "login_id", "password_generation", "is_password_given"),
    "role": ("is_staff", "is_superuser", "groups", "member_id"),
    **{name: (name,) for name in _ALONE},
}


def parts_of(login: Login) -> dict[str, Part]:
    flat = {**login, **login["rights"]}
    return {name: {one: flat[one] for one in some if one in flat} for name, some in _PARTS.items()}


def login_of(parts: Mapping[str, Part]) -> dict[str, Any]:
    flat = {name: item for part in parts.values() for name, item in part.items()}
    rights = {name: flat.pop(name) for name in _RIGHTS}
    return {**flat, "rights": rights}


def changed(former: Login, login: Login, former_rank: Sequence[int]) -> Login:
    """Return a login with the versions that follow those of the former one."""
    versions = dict(former.get(VERSIONS) or {_SINCE: list(former_rank)})
    before = parts_of(former)
    for name, after in parts_of(login).items():
        if after != before[name]:
            closings, changes = versions.get(name, (0, 0))
            versions[name] = [closings + max(0, _closings(name, before[name], after)), changes + 1]
    return {**login, VERSIONS: versions}


def merged(higher: Login, lower: Login) -> Login:
    """Return what two logins of a person make; that of the higher rank if they have no versions."""
    ours, theirs = higher.get(VERSIONS), lower.get(VERSIONS)
    if not ours or not theirs or ours[_SINCE] != theirs[_SINCE]:
        return higher
    parts, versions = parts_of(higher), dict(ours)
    for name, part in parts_of(lower).items():
        if name in theirs and _order(theirs, name, part) > _order(ours, name, parts[name]):
            parts[name], versions[name] = part, theirs[name]
    return {**login_of(parts), VERSIONS: versions}


def has_valid_versions(login: Login) -> bool:
    versions = login.get(VERSIONS, {_SINCE: [0, 0]})
    return (
        isinstance(versions, dict)
        and _SINCE in versions
        and all(list(map(type, pair)) == [int, int] for pair in versions.values())
    )


def _order(versions: Login, name: str, part: Part) -> tuple[list[int], int, str]:
    level = _level(part) if name == "role" else 0
    return versions.get(name, [0, 0]), -level, json.dumps(part, sort_keys=True)


def _closings(name: str, before: Part, after: Part) -> int:
    if name == "password":
        steps: int = after.get("password_generation", 0) - before.get("password_generation", 0)
        return steps * _CHANGES_PER_GENERATION + int(before[name] != after[name])
    if name == "role":
        return _level(before) - _level(after)
    if name == "factors":
        return int(_secrets(before) != _secrets(after))
    return int(after in ({"is_active": False}, {"needs_second_factor": True}))


def _level(role: Part) -> int:
    if not role["is_staff"]:
        return int("member_id" in role)
    roles = [Role.ADMIN] if role["is_superuser"] else role["groups"]
    return max((1 + list(Role).index(one) for one in roles), default=1)


def _secrets(part: Part) -> set[str]:
    return {data.get("secret") or data.get("seed") for data in part["factors"].values()}
