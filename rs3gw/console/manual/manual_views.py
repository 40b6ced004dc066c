"""Serves rs3gw's manual at `/admin/docs/` in the web interface (the *admin*), after a login.

The manual is the Markdown files, pictures and examples that are installed with rs3gw, so it needs
no network and no other node. `manual_files` finds the files, and `markdown_pages` renders them.

A file's *name* is its path in the source tree, such as `docs/alerts.md`. Its *address* is the part
of its URL after `/admin/docs/`, here `alerts.md`.
"""

from collections.abc import Sequence
from functools import partial
from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_safe

from rs3gw.common.web.pages import page, respond
from rs3gw.console.manual import manual_files, markdown_pages
from rs3gw.console.manual.markdown_pages import Section
from rs3gw.people import members

# A page gets a table of contents if it has at least this many sections.
CONTENTS_SECTIONS_MIN = 4
# Above this many sections, the table of contents lists only `##` headings, and no `###` headings.
CONTENTS_SECTIONS_MAX = 30
# The Content-Security-Policy for SVG drawings. A drawing has its colours in a style element, which
# the admin's own policy would refuse.
DRAWING_POLICY = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox"


# `@page(path, url_name)` registers the view below `/admin/`, behind the login. Most pages refuse a
# "member", a user who may see only their own teams' buckets. `any_member` admits all such users.
@page("docs/<path:address>", "manual-page", members=members.any_member)
@page("docs/", "manual", members=members.any_member)
@require_safe
def manual_page(request: HttpRequest, address: str = "") -> HttpResponse:
    """Return a page of the manual, one of its pictures, or an example file as plain text."""
    name = manual_files.name_at(address)
    if name is None:
        context = {"title": "The manual has no such page"}
        response = respond(request, "console/manual_missing.html", context)
        response.status_code = HTTPStatus.NOT_FOUND
        return response
    if name.endswith(".png"):
        return HttpResponse(manual_files.files()[name].read_bytes(), content_type="image/png")
    text = manual_files.read(name)
    if name.endswith(".md"):
        return _markdown_page(request, name, text)
    if name.endswith(".svg"):
        headers = {"Content-Security-Policy": DRAWING_POLICY}
        return HttpResponse(text, content_type="image/svg+xml", headers=headers)
    return HttpResponse(text, content_type="text/plain; charset=utf-8")


def _markdown_page(request: HttpRequest, name: str, markdown: str) -> HttpResponse:
    """Render a Markdown file as a page of the admin. Its first heading becomes the title."""
    # Links in the Markdown point to files, relative to this file. They must become URLs.
    resolve_link = partial(manual_files.url_of_link, on_page=name)
    html, sections = markdown_pages.render_page(markdown, resolve_link)
    title_section = sections[0] if sections else None
    context = {
        "title": title_section.heading if title_section else name,
        "title_anchor": title_section.anchor if title_section else "",
        "is_index": name == manual_files.INDEX,
        "contents": _table_of_contents(sections[1:]),
        "html": html,
        **_place_in_index(name),
    }
    return respond(request, "console/manual.html", context)


def _place_in_index(name: str) -> dict[str, object]:
    """Return the template context for a page's breadcrumbs and for the list of related pages.

    Both come from the manual's *index*, the page that lists the other pages under two levels of
    headings. An upper heading is called a `tab`, and a lower heading a `group`. The related pages
    are those under the same two headings, including the page itself.

    The result is empty for a page that the index does not list, such as that of a design decision.
    """
    entries = manual_files.index_entries()
    own_entry = next((entry for entry in entries if entry.path == name), None)
    if own_entry is None:
        return {}
    headings = (own_entry.tab, own_entry.group)
    return {
        "own_entry": own_entry,
        # The breadcrumbs link to these headings on the index page.
        "crumbs": [(heading, markdown_pages.anchor_of(heading)) for heading in headings],
        "group": [entry for entry in entries if (entry.tab, entry.group) == headings],
    }


def _table_of_contents(sections: Sequence[Section]) -> list[Section]:
    """Return the sections to list beside a page; none if the page is short."""
    if len(sections) < CONTENTS_SECTIONS_MIN:
        return []
    # A section's level is the number of `#` in its heading, so the main sections have level 2.
    deepest_level = 3 if len(sections) <= CONTENTS_SECTIONS_MAX else 2
    return [section for section in sections if section.level <= deepest_level]
