"""After everything has arrived, a credential does only what its holder may, at both sites."""

from collections import defaultdict

from tests.simulation.regions.mirror_life.credentials import FILE, TEAMS, Key, by_password

ABILITIES = {"": (), "reader": ("read",), "writer": ("read",), "owner": ("read", "own")}
PAGE = "www/index.html"


class Facts:
    """What sites have accepted. Where both have changed one subject, either value may stay."""

    def __init__(self):
        self.period = 0
        self._possible = defaultdict(lambda: {""})
        self._unsent = defaultdict(dict)
        self._created = set()

    def note(self, region, subject, value, *, is_new=False):
        self._unsent[subject][region] = value
        if is_new:
            self._created.add((region, subject))

    def arrive(self):
        for kind, holder, *team in list(self._unsent):
            if kind == "role" and True in self.possible("closed", holder):
                # What was changed during a block may stay closed after a concurrent unblocking.
                subject = "closed", f"{holder}@{team[0]}"
                if subject in self._unsent:
                    self._unsent[subject][""] = True
        for subject, values in self._unsent.items():
            self._possible[subject] = set(values.values())
            if subject[0] == "role" and "" in values.values():
                # Only a new membership can outlast a removal.
                new = {one for at, one in values.items() if (at, subject) in self._created}
                self._possible[subject] = {"", *new}
        self._unsent.clear()
        self._created.clear()
        self.period += 1

    def possible(self, *subject):
        return self._possible[subject]

    def abilities(self, holder, combine):
        """Return the most that somebody may do with `any`, and the least with `all`."""
        return {
            (team, what)
            for team in TEAMS
            for what in ABILITIES["owner"]
            if self.is_open(combine, holder, team, f"{holder}@{team}")
            and combine(what in ABILITIES[role] for role in self.possible("role", holder, team))
        }

    def is_open(self, combine, *names):
        return all(combine(not one for one in self.possible("closed", name)) for name in names)


def check(nodes, facts, credentials, passwords):
    """`passwords` says for each person and password whether somebody else has known it."""
    for team in TEAMS:
        _check_team(nodes, facts, team)
    for one in credentials:
        most = facts.abilities(one.holder, any)
        is_replaced = one.password not in facts.possible("password", one.holder)
        if one.has_ended or (one.password and is_replaced and passwords[one.holder][one.password]):
            most = set()
        if isinstance(one, Key):
            most = {pair for pair in most if pair[0] == one.team}
        _try(nodes, one, most)
    for holder, history in passwords.items():
        possible, found = facts.possible("password", holder), set()
        for password in sorted({*list(history)[-2:], *possible}):
            most = facts.abilities(holder, any) if password in possible else set()
            found |= _try(nodes, by_password(holder, password), most)
        missing = facts.abilities(holder, all) - found
        assert not missing, f"locked out: {holder} cannot {sorted(missing)}"


def _try(nodes, credential, most):
    if credential.is_local:
        nodes = [node for node in nodes if node.region == credential.made_in[0]]
    found = []
    for node in nodes:
        with node.entered():
            found.append(credential.abilities(node))
        assert found[-1] <= most, (
            f"let in: {sorted(found[-1] - most)} in {node.region} by {credential}"
        )
    assert found[0] == found[-1], f"sites differ: {found} by {credential}"
    return found[0]


def _check_team(nodes, facts, team):
    for node in nodes:
        status = node.rest("GET", f"buckets/{team}/object/?key={FILE}").status_code
        assert status == 200, f"deleted: {team}/{FILE} gives {status} in {node.region}"
    is_served = {node.s3("", "GET", f"/{team}/{PAGE}").status == 200 for node in nodes}
    assert len(is_served) == 1, f"sites differ: the public page of {team}"
    expected = {facts.is_open(combine, team, f"{team}/{PAGE}") for combine in (any, all)}
    assert is_served <= expected, f"public: the page of {team} is served: {is_served}"
