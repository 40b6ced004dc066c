"""Says which of a website's documents visitors would not get, and why."""

from collections.abc import Iterator

from rs3gw.people.members import NotForMember
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.objects.public_addresses import is_public
from rs3gw.s3.websites.core import redirects
from rs3gw.s3.websites.core.website_xml import Website
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

FOLDERS_MAX = 50


def start_page_problem(bucket: Bucket, site: Website) -> str:
    """Return why the site's address shows no page; "" if it does, or redirects."""
    if redirects.find_rule(site, ""):
        return ""
    if entry := selectors.find_entry(bucket, site.index):
        return _problem_of(bucket, entry)
    if redirects.find_rule(site, "", 404):
        return ""
    problem = f"{site.index} is missing at the top of the bucket, so the address shows an error."
    similar = _similar_key(bucket, site.index)
    if folder := similar.rpartition("/")[0]:
        return f"{problem} There is {similar}: move the files of {folder}/ to the top."
    return f"{problem} Rename {similar}." if similar else f"{problem} Upload it."


def error_page_problem(bucket: Bucket, site: Website) -> str:
    keys = site.error_keys()
    for key in keys:
        if entry := selectors.find_entry(bucket, key):
            return _problem_of(bucket, entry)
    if not keys:
        return ""
    similar = _similar_key(bucket, keys[-1].rpartition("/")[2])
    advice = f"Upload it, or enter {similar}." if similar else "Upload it."
    return f"The error document {keys[-1]} is missing. {advice}"


def _problem_of(bucket: Bucket, entry: Entry) -> str:
    if not is_public(bucket, entry, "https"):
        return f"{entry.key} is not public. Check the bucket's policy and its public access."
    headers = entry.headers
    is_page = entry.key.lower().endswith((".html", ".htm")) and not headers.website_redirect
    if is_page and "html" not in headers.content_type.lower():
        return (
            f"Browsers will not show {entry.key} as a page. Open it here, and set its content "
            "type to text/html."
        )
    return ""


def _similar_key(bucket: Bucket, name: str) -> str:
    """Return a key with this name in a folder, in another case, or with .htm for .html."""
    wanted = name.lower().removesuffix("l")
    keys = _some_keys(bucket, name)
    similar = {key for key in keys if key.rpartition("/")[2].lower().removesuffix("l") == wanted}
    shortest = sorted(similar, key=lambda key: (len(key), key))[:1]
    try:
        return "".join(shortest and current_actor().listed_keys(bucket, shortest))
    except NotForMember:
        return ""


def _some_keys(bucket: Bucket, name: str) -> Iterator[str]:
    top = listing.list_keys(bucket=bucket, delimiter="/")
    yield from (entry.key for entry in (*top.entries, *listing.list_keys(bucket=bucket).entries))
    for folder in top.common_prefixes[:FOLDERS_MAX]:
        if selectors.find_entry(bucket, folder + name):
            yield folder + name
