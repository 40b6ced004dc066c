"""Turns bucket settings in the JSON of Amazon's console and command line into S3's XML."""

import re
from collections.abc import Mapping

from rs3gw.common.json_text import NotJson, read_json
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error

# The root element of each setting, and the field that a bare list stands for.
_ROOTS = {
    "cors": ("CORSConfiguration", "CORSRules"),
    "encryption": ("ServerSideEncryptionConfiguration", "Rules"),
    "lifecycle": ("LifecycleConfiguration", "Rules"),
    "tagging": ("Tagging", "TagSet"),
    "website": ("WebsiteConfiguration", "RoutingRules"),
}
# These lists have an element around their items. The others repeat their name in the singular.
_ITEM_NAMES = {"RoutingRules": "RoutingRule", "TagSet": "Tag"}
# The command line prints it beside the lifecycle rules, but it is a header.
_HEADER_FIELD = "TransitionDefaultMinimumObjectSize"


def to_xml(setting: str, document: str, rest: Mapping[str, object] | None = None) -> str:
    """Return the XML of a JSON document, with the fields of `rest`; any other text as it is."""
    if setting not in _ROOTS or not document.lstrip().startswith(("[", "{")):
        return document
    root, list_name = _ROOTS[setting]
    try:
        given = read_json(document)
        fields = {**(rest or {}), **(given if isinstance(given, dict) else {list_name: given})}
        fields.pop(_HEADER_FIELD, None)
        return xml.document(root, _content(fields)).decode()
    except (NotJson, RecursionError, UnicodeError) as error:
        raise S3Error("MalformedXML", f"The JSON cannot be read: {error}.") from None


def _content(value: object) -> str:
    if isinstance(value, dict):
        return "".join(_elements(name, one) for name, one in value.items() if one not in (None, []))
    return str(value).lower() if isinstance(value, bool) else xml.escape_text(str(value))


def _elements(name: str, value: object) -> str:
    if not re.fullmatch("[A-Z][A-Za-z]*", name):
        raise S3Error("MalformedXML", f"There is no field {name[:80]!a}. Use Amazon's spelling.")
    if not isinstance(value, list):
        return f"<{name}>{_content(value)}</{name}>"
    items = "".join(_elements(_ITEM_NAMES.get(name, name.removesuffix("s")), one) for one in value)
    return f"<{name}>{items}</{name}>" if name in _ITEM_NAMES else items
