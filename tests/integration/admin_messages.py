"""Reads what the admin says after a form or a button."""


def said_after(client, url, fields=None):
    """Post a form; return a line for each message on the next page, such as `warning: Saved.`."""
    page = client.post(url, fields or {}, follow=True)
    return "\n".join(f"{one.level_tag}: {one}" for one in page.context["messages"])


def with_shown_secret(page):
    """Return the fields that the button sends on a page that shows a secret before saving."""
    return dict(page.context["fields"])
