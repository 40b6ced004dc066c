"""Gives database rows ids for the URLs and forms of the admin that are valid on every node.

The admin is the web interface. The nodes of a region (a cluster) replicate rows such as buckets and
users, which are called *shared* rows. But each node has its own database and assigns its own
primary keys, and behind a load balancer the next request may go to another node. A primary key in a
URL could then name the wrong row.

So the *id* of a shared row is made of fields that are the same on all nodes, joined by commas.
Unsafe characters are written as `~` and two hex digits. For example, the values "rule" and "a/b"
give the id `rule,a~2Fb`. `id_of` makes an id, and `find` returns the row that an id names.

An id never consists only of digits. `find` takes digits for a primary key, so that the URLs of
releases before 0.6.0 still work.
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from functools import reduce
from typing import Any
from urllib.parse import unquote

from django.core.exceptions import ValidationError
from django.db.models import Model, QuerySet

from rs3gw.common.slots import Slot
from rs3gw.common.units import parse_count

# For the label of each shared model, the fields that make up a row's id. Other models keep their
# primary keys, and their URLs name the node that has the row.
ID_FIELDS = {
    "auth.user": ("username",),
    "cluster.jointoken": ("token_id",),
    "cluster.node": ("node_id",),
    "cluster.peerview": ("observer", "node_id"),
    "cluster.removednode": ("node_id", "actor"),
    "people.apitoken": ("digest",),
    "replication.bandwidthlimit": ("scope", "name"),
    "replication.bucketreplicationconfig": ("name",),
    "replication.copyjob": ("name",),
    "replication.deletehold": ("name",),
    "replication.register": ("scope", "name"),
    "replication.registerrevision": ("register__scope", "register__name", "hlc", "actor"),
    "replication.replicationgrant": ("region", "account"),
    "replication.replicationregion": ("name",),
    "s3.accesskey": ("access_key_id",),
    "s3.s3group": ("name",),
    "s3.s3policy": ("name",),
    "s3.s3user": ("user_id",),
    "storage.bucket": ("incarnation",),
    "storage.conflictrecord": ("identity",),
    "storage.multipartupload": ("upload_id",),
    "storage.objectversion": ("actor", "seq"),
}
# How many characters of these fields go into an id, so that pages do not show a token's whole hash.
_SHORTENED_FIELDS = {"digest": 16}
_SEPARATOR, _ESCAPE = ",", "~"
# The characters to escape: those that are unsafe in a URL; "_" before two hex digits, which
# Django's admin reads as an escape of its own; and a leading ".", because browsers remove "." and
# ".." from URLs.
_TO_ESCAPE = re.compile(r"[^A-Za-z0-9_.:@-]|_(?=[0-9A-F]{2})|^\.")
# A `Slot` is a callback whose function `rs3gw.wiring` supplies later. This one takes no arguments,
# and returns whether the region has other nodes.
has_other_nodes: Slot[[], bool] = Slot()
# Not every row of a shared model is replicated: a user of the admin may exist on one node only.
# This returns this node's name for such a row if the region has other nodes, and otherwise "".
sole_node_of: Slot[[Model], str] = Slot()


def is_shared(model: type[Model]) -> bool:
    """Return whether the rows of this model are named by ids instead of primary keys."""
    return model._meta.label_lower in ID_FIELDS


def id_of(row: Model) -> str:
    """Return a row's id, which needs no quoting in a URL; for an unshared model the primary key."""
    fields = ID_FIELDS.get(row._meta.label_lower)
    if fields is None:
        return str(row.pk)
    values = [_field_text(row, name) for name in fields]
    # The id of a row that only this node has ends with the node's name, because another node may
    # have a different row with the same values.
    node_id = sole_node_of(row)
    if node_id:
        values.append(node_id)
    return id_from(values)


def _field_text(row: Model, name: str) -> str:
    """Return a field's value as it goes into an id. A name such as `a__b` follows a relation."""
    text = str(reduce(getattr, name.split("__"), row))
    return text[: _SHORTENED_FIELDS[name]] if name in _SHORTENED_FIELDS else text


def id_from(values: Iterable[str]) -> str:
    """Return the id of a row whose `ID_FIELDS` have these values."""
    text = _SEPARATOR.join(
        _TO_ESCAPE.sub(lambda match: _escaped(match.group()), value) for value in values
    )
    # Escape the first digit of an id that would look like a primary key.
    return _escaped(text[0]) + text[1:] if text.isdigit() else text


def _escaped(character: str) -> str:
    """Return the escape sequence for a character: `~` and two hex digits for each UTF-8 byte."""
    return "".join(f"{_ESCAPE}{byte:02X}" for byte in character.encode())


def find[Row: Model](rows: QuerySet[Row], row_id: str, *, is_change: bool) -> Row | None:
    """Return the row among `rows` that an id or a primary key names, or None.

    Args:
        is_change: Whether the caller is about to change the row. If the region has other nodes, a
            shared row is then found only by its full id. A primary key is refused, because it may
            have come from another node, where it names a different row.
    """
    fields = ID_FIELDS.get(rows.model._meta.label_lower)
    if fields is None or row_id.isdigit():
        if fields and is_change and has_other_nodes():
            return None
        # `parse_count` returns None unless the text is a number. No row has the primary key 0.
        return rows.filter(pk=parse_count(row_id) or 0).first()
    # With `%` in place of `~`, the escapes are those of a URL.
    values = [unquote(part.replace(_ESCAPE, "%")) for part in row_id.split(_SEPARATOR)]
    # An id with too few values, or with a NUL character, names no row.
    if len(values) < len(fields) or any("\0" in value for value in values):
        return None
    # A value beyond the fields is a node's name. It is compared later, so `zip` may drop it here.
    lookups: dict[str, Any] = {
        f"{name}__startswith" if name in _SHORTENED_FIELDS else name: value
        for name, value in zip(fields, values, strict=False)
    }
    # A text that the field's type cannot hold names no row.
    with suppress(ValueError, ValidationError):
        row = next(iter(rows.filter(**lookups)[:1]), None)
        if row is None:
            return None
        # The id of a row that only this node has ends with the node's name. That name may be left
        # out if the row is only to be shown.
        lacks_node_name = len(values) == len(fields)
        if not is_change and lacks_node_name and sole_node_of(row):
            return row
        # The lookup has ignored the node's name and has accepted prefixes, so compare the whole id.
        if id_of(row) == id_from(values):
            return row
    return None
