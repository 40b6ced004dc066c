"""Writes a rule as a curl command, and builds the reverse rule for the other region."""

import json
import shlex
from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import quote

from replication.core.rules import Rule

NAME_CHARS_MAX = 63
_BACK = "-back"


class NotReversible(ValueError):
    """A rule cannot be reversed; the message says why."""


def changed_options(rule: Rule, former: Rule | None = None) -> dict[str, Any]:
    """Return the options that differ from the stored rule, or from the defaults."""
    values = rule.to_json()
    defaults = Rule(name=rule.name, bucket=rule.bucket, region=rule.region).to_json()
    before = defaults if former is None else former.to_json()
    changed = {
        name: value
        for name, value in values.items()
        if value != defaults[name] or value != before[name]
    }
    return changed | ({"copies_existing": False} if rule.since_hlc else {})


def curl_command(
    rule: Rule, *, node: str, former: Rule | None = None, choices: Mapping[str, Any] | None = None
) -> str:
    """Return a curl command that creates a rule, or changes `former` into it.

    `node` is an address, or a shell variable such as `$NODE`. `choices` are further fields.
    """
    names = {"name": rule.name, "bucket": rule.bucket, "region": rule.region}
    path = "" if former is None else f"{quote(rule.name, safe='')}/"
    method = "POST" if former is None else "PUT"
    options = changed_options(rule, former) | dict(choices or {})
    text = json.dumps(names | options, ensure_ascii=False, indent=2)
    return (
        f'curl -sS -X {method} "{node}/api/rules/{path}" \\\n'
        '  -H "Authorization: Token $TOKEN" -H "Content-Type: application/json" \\\n'
        f"  -d {shlex.quote(text)}"
    )


def reverse_rule(rule: Rule, *, own_region: str) -> Rule:
    """Return the reverse rule; raise `NotReversible` if objects would come back transformed."""
    if rule.transforms:
        raise NotReversible(
            "This rule transforms objects; a reverse rule would copy them back changed."
        )
    return replace(
        rule,
        name=rule.name[: NAME_CHARS_MAX - len(_BACK)] + _BACK,
        bucket=rule.target_bucket,
        region=own_region,
        destination_bucket="" if rule.target_bucket == rule.bucket else rule.bucket,
        storage_class="",
        is_paused=False,
        since_hlc=0,
    )
