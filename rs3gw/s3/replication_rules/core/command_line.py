"""Replication rules as a command of the AWS command line."""

import json
import shlex
from collections.abc import Iterable
from typing import Any
from xml.etree.ElementTree import Element

from replication.core.rule_options import OPTION_NAMES
from replication.core.rules import Rule
from replication.regions.rules.core.filter_conditions import normalize_filter
from rs3gw.s3.core import xml
from rs3gw.s3.replication_rules.core.conversion import options_from_document, to_document
from rs3gw.s3.replication_rules.core.replication_xml import DocumentRule, replication_xml

_NUMBERS = frozenset({"Priority", "Minutes"})


def put_command(bucket: str, role: str, rules: Iterable[DocumentRule], *, node: str) -> str:
    """Return the command that puts all rules of a bucket.

    Args:
        node: Address of the node, or a shell variable.
    """
    value = _to_cli_json(xml.parse(replication_xml(role, rules)))
    text = shlex.quote(json.dumps(value, ensure_ascii=False, indent=2))
    return (
        f'aws s3api put-bucket-replication --endpoint-url "{node}" \\\n'
        f"  --bucket {shlex.quote(bucket)} --replication-configuration {text}"
    )


def _to_cli_json(element: Element) -> Any:
    """Return an element as JSON for the command line, where lists have plural names."""
    if not len(element):
        text = element.text or ""
        return {} if element.tag == "Filter" else int(text) if element.tag in _NUMBERS else text
    fields: dict[str, Any] = {}
    for child in element:
        if child.tag == "Rule" or (child.tag == "Tag" and element.tag == "And"):
            fields.setdefault(f"{child.tag}s", []).append(_to_cli_json(child))
        else:
            fields[child.tag] = _to_cli_json(child)
    return fields


def options_missing_in_s3(rule: Rule) -> tuple[str, ...]:
    """Return the options of a rule that S3's document cannot express."""
    in_s3 = options_from_document(to_document(rule))
    # Like S3, a rule from a document does not replicate deletes of single versions.
    default = Rule(name=rule.name, bucket=rule.bucket, region=rule.region, version_deletes=False)
    missing = []
    for name in OPTION_NAMES:
        value, in_document = getattr(rule, name), in_s3.get(name, getattr(default, name))
        if name == "filter":
            value, in_document = normalize_filter(value), normalize_filter(in_document)
        if name != "destination_bucket" and value != in_document:
            missing.append(name)
    return tuple(missing)
