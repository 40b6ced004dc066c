"""A rule or a mirror is ended and made again. What was written meanwhile arrives."""

from tests.life.feature_kit import early_step, episode, must, only_if
from tests.life.features import busy_clients, objects, second_site


def _await_sync(life):
    """Return a node of each site. A delete that is still on its way would stay behind."""
    only_if(life.is_calm and not life.procedures and not life.state(second_site.Pauses))
    busy_clients.stop_all(life)
    only_if(life.wait_until(lambda: not any(second_site.reasons_against_sync(life.main.nodes))))
    return life.main.admin, life.other(life.main).admin


@early_step
def remake_rule(life, bucket):
    only_if(life.installation.link == "rules")
    node, _ = _await_sync(life)
    must(node.rest("DELETE", f"rules/{bucket}/"))
    objects.put(life, 2, bucket, "d", "large")
    second_site.create_rule(life, bucket)


@early_step
def narrow_rule(life, copies):
    """The copies outside its filter are to `keep` or to `remove`, until it is widened again."""
    only_if(life.installation.link == "rules")
    node, _ = _await_sync(life)
    must(node.rest("PATCH", "rules/plain/", filter={"prefix": "a"}, left=copies))
    objects.put(life, 2, "plain", "d", "large")
    life.wait(2)
    must(node.rest("PATCH", "rules/plain/", filter={}))


@early_step
def remake_mirror(life, bucket):
    """It ends for one bucket, or for `all`."""
    only_if(second_site.has_mirror(life.installation))
    node, standby = _await_sync(life)
    path, is_whole = f"mirrors/{standby.site.region}", bucket == "all"
    must(node.post(f"{path}/end") if is_whole else node.post(f"{path}/leave-out", bucket=bucket))
    objects.put(life, 2, "plain" if is_whole else bucket, "d", "large")
    life.wait(2)
    if is_whole:
        must(node.post("mirrors/", region=standby.site.region))
    else:
        # Only the origin adds buckets, also after a fail-over.
        if must(node.get(path))["origin"] != node.site.region:
            node, standby = standby, node
        must(node.rest("PATCH", f"mirrors/{standby.site.region}", exclude=[]))
    must(life.wait_until(lambda: _accept_mirror(standby, node.site.region)))
    _await_sync(life)


def _accept_mirror(node, origin):
    reply = node.post(f"mirrors/{origin}/accept")
    # A login that both sites have may not accept.
    return node.command("mirror", "accept", origin) if reply.status == 403 else reply


@episode(lambda one: one.link == "rules", weight=4)
def a_rule_changes(lot):
    remake = f"remake_rule {lot.one(*second_site.RULED_BUCKETS)}"
    return [lot.one(remake, f"narrow_rule {lot.one('keep', 'remove')}")]


@episode(second_site.has_mirror, weight=3)
def a_mirror_is_made_again(lot):
    return [f"remake_mirror {lot.one('all', 'plain', 'versions', 'sealed')}"]
