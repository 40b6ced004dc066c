"""Reads what the admin says after a form or a button."""


def said_after(client, url, fields=None):
    """Post a form; return a line for each message on the next page, such as `warning: Saved.`."""
    page = client.post(url, fields or {}, follow=True)
    return "\n".join(f"{one.level_tag}: {one}" for one in page.context["messages"])
