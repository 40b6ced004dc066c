"""The end of each life: the faults stop, the admins do what the product asks, and all is well."""

from rs3gw.common import clock
from tests.simulation.regions.mirror_life import claims, readings
from tests.simulation.regions.sites import EU, OTHER, US

# The pauses between ticks grow, so that retries and the hourly comparisons have their turn.
PAUSES_SECONDS = (0, 0, 0, 0, 60, 0, 0, 300, 0, 0, 3700, 0, 0, 0, 3700, 0, 0, 0)


def recover(life):
    life.mend()
    life.resume()
    _settle(life)
    life.ledger.check_end(life.reading(US).items)
    _check_one_main(life)
    _settle(life)
    # Otherwise a site could answer with the bodies of the other one.
    life.cut()
    for region in OTHER:
        _check_objects(life, life.nodes[region][0])


def _settle(life):
    for seconds in PAUSES_SECONDS:
        clock.sleep(seconds)
        life.wait()
        if not (problem := next(_problems(life), "")):
            return
        for nodes in life.nodes.values():
            _follow_advice(nodes[0])
    lines = [
        f"{region}: {finding['headline']}. {finding['detail']}"
        for region, nodes in life.nodes.items()
        for finding in nodes[0].api("GET", "overview")["findings"]
    ]
    raise AssertionError("\n".join([problem, *lines]))


def _follow_advice(node):
    """Agree to what waits for a person. Nobody starts a comparison or copies an object."""
    for hold in claims.held_deletes(node):
        node.rest("POST", f"held-deletes/{hold['name']}/release/")
    for change in node.api("GET", "held-changes/")["results"]:
        if change["state"] == "waiting":
            node.rest("POST", f"held-changes/{change['id']}/approve/")


def _problems(life):
    main, standby = life.at("main"), life.at("standby")
    ours = life.reading_of(main)
    for node in (*life.nodes[US], *life.nodes[EU]):
        if (theirs := life.reading_of(node)) != ours:
            yield f"unequal: only {main.name} has {ours - theirs}, {node.name} {theirs - ours}"
    for region, nodes in life.nodes.items():
        if lacking := readings.without_body(nodes, ours.items):
            yield f"unreadable: {region} has no file of {lacking}"
        if reasons := claims.reasons_against_sync(nodes):
            yield f"never in sync: {region} says {reasons}"
    plans = [node.api("GET", "failover")["mirror"] for node in (main, standby)]
    if any(not plan or plan["main_site"] != main.region for plan in plans):
        yield f"main: {main.region} should be, but the sites say {plans}"
    if any(plan["status"].startswith("Moving") for plan in plans):
        yield f"fail-over: it never ends: {plans}"
    for node in (main, standby):
        if waiting := ours.buckets - claims.copied_buckets(node):
            yield f"never copied: says {node.region} of {waiting}"
    for bucket in sorted(ours.buckets):
        found = [readings.settings_of(node, bucket) for node in (main, standby)]
        if found[0] != found[1]:
            yield f"settings: {bucket} has {found}"
    if (found := main.api("GET", f"mirrors/{standby.region}/differences"))["different"]:
        yield f"accounts: {found}"


def _check_one_main(life):
    bucket = max(life.reading(US).buckets, default="builds")
    taken = [life.clients.put(life.at(role), bucket, "last") for role in ("main", "standby")]
    assert taken == [True, False], f"main: whether {life.main} and its standby take writes: {taken}"


def _check_objects(life, node):
    for item in sorted(one for one in life.reading_of(node).items if one.size):
        answer = readings.on_version(node, "GET", item)
        assert answer.body == item.text.encode(), f"unreadable: {item} in {node.region}"
        for name, value in life.ledger.writes[item].headers.items():
            assert answer.headers.get(name) == value, f"lost: {name} of {item} in {node.region}"
