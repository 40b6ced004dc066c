"""The ways in of people and applications. Each can be tried at a node, as a client would."""

import json
from base64 import b64encode
from dataclasses import dataclass

from django.test import Client

TEAMS = ("blue", "red")
FILE = "reports/plan"
_without_cookies = Client()


@dataclass(kw_only=True)
class Credential:
    """`made_in` is a site and the number of its period apart; `password` the one it came from."""

    holder: str
    made_in: tuple = ()
    password: str = ""
    has_ended: bool = False
    # Sessions, and tokens of single sign-on, are not copied to the other site.
    is_local: bool = False


@dataclass(kw_only=True)
class Login(Credential):
    """A password or a token in a header, or else a browser's session at one site."""

    header: str = ""
    browser: Client | None = None

    def rest(self, node, method, path, value=None):
        headers = {"Authorization": self.header} if self.header else {}
        with node.entered():
            return (self.browser or _without_cookies).generic(
                method, f"/api/{path}", json.dumps(value or {}), "application/json", headers=headers
            )

    def abilities(self, node):
        found = set()
        for team in TEAMS:
            for what, path in (("read", f"object/?key={FILE}"), ("own", "settings/acl/")):
                if self.rest(node, "GET", f"buckets/{team}/{path}").status_code != 200:
                    break
                found.add((team, what))
        return found


@dataclass(kw_only=True)
class Key(Credential):
    team: str
    key_id: str
    secret: str

    def abilities(self, node):
        return {
            (team, what)
            for team in TEAMS
            for what, path, query in (("read", f"/{FILE}", {}), ("own", "", {"acl": ""}))
            if node.s3(self.key_id, "GET", f"/{team}{path}", query, secret=self.secret).status
            == 200
        }


def by_password(holder, password):
    header = f"Basic {b64encode(f'{holder}:{password}'.encode()).decode()}"
    return Login(holder=holder, password=password, header=header)
