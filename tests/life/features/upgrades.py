"""Sites that were set up with the last release are upgraded node by node, as the guide says."""

from tests.life.feature_kit import after_accidents, only_if, step
from tests.life.features import members, outages


@step
def upgrade(life, node, syncs=0):
    """The new release loses power after so many syncs, if any."""
    only_if(node.has_last_release and node.site.serving == node.site.nodes)
    (key := node.home / "backup.key").write_text("the key of the backup before the upgrade")
    has_backup = node.command("backup", "create", node.home, "--with-bodies", "--key-file", key)
    node.has_last_release = False
    may_stop = life.wait_until(lambda: node.command("check", "--upgrade"))
    assert "cannot read the older tables" not in node.output, f"unchecked: {node}: {node.output}"
    assert (has_backup and may_stop) or life.accidents, f"refused: {node}: {node.output}"
    life.disturb()
    node.stop()
    if syncs:
        outages.lose_power_soon(life, node, syncs)
    life.wait_until(lambda: members.serve(node))
    node.serves = True


@after_accidents
def finish_the_upgrade(life):
    for node in life.nodes:
        if node.has_last_release:
            upgrade(life, node)


def upgrade_lines(lot):
    """Only the upgraded nodes lose power: what the last release does then cannot be mended."""
    installation = lot.installation
    nodes = [f"{s}-{n}" for s in installation.sites for n, _ in enumerate(installation.nodes(s), 1)]
    for node in lot.rng.sample(nodes, len(nodes)):
        yield from lot.client_lines(3)
        yield from (f"start_client {lot.number()}", f"upgrade {node} {lot.one(0, lot.number(30))}")
        yield from lot.client_lines(2)
        yield from (lot.pause(), "end_accidents")
    yield "recover"
