"""The admin of a real node, without a browser."""

import re

import requests


class AdminSession:
    """A browser without JavaScript: cookies, forms and their tokens."""

    def __init__(self, node, user, password):
        self.url = node["admin_url"]
        self._session = requests.Session()
        self.post("login/", {"username": user, "password": password, "next": "/admin/"})

    def get(self, path):
        """Open a page."""
        return self._session.get(self.url + path, timeout=90)

    def post(self, path, fields):
        """Fill in the form of a page and send it."""
        form = self.get(path).text
        token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', form)
        assert token, f"no form at {path}"
        return self._session.post(
            self.url + path,
            data={**fields, "csrfmiddlewaretoken": token[1]},
            headers={"Referer": self.url + path},
            timeout=90,
        )
