"""The ways to make the first node of a site, and the variables that put a node into a cluster.

`setup` keeps a node's settings on its system drive. In all other ways they are variables, as in a
compose file, so they outlast that drive.
"""

import re

from tests.life.feature_kit import only_if
from tests.life.world.http_calls import CLUSTER_PORT, PORT

WAYS = {}
# The nodes that these ways make have no cluster mode.
LONE_WAYS = ("serve", "init-node", "migrate", "server", "drives")
PASSWORD = "the first password of this site"
FIRST_LOGIN = {"RS3GW_INIT_ADMIN_USER": "admin", "RS3GW_INIT_ADMIN_PASSWORD": PASSWORD}


def way(name):
    """Declare a function that makes a node, and returns the password of its `admin`."""
    return lambda function: WAYS.setdefault(name, function)


@way("setup")
def by_setup(life, node):
    words = "--region", node.site.region, "--name", node.name
    assert node.set_up(*words, "--write-mode", life.installation.mode), f"start: {node.output}"
    return (node.system.path / "rs3gw-secrets/admin_password").read_text().strip()


@way("serve")
def by_serve(life, node):
    give_variables(life, node)
    if "RS3GW_SECRET_KEY" not in node.variables:
        node.service = ["serve"]
    return _password_after_first_start(node)


@way("server")
def by_minios_command(life, node):
    give_variables(life, node)
    return _start_like_minio(node)


@way("drives")
def by_minios_command_on_drives(life, node):
    """Give `server` all disks and no other volume; with too few, or another database, a folder."""
    give_variables(life, node)
    if node.disks[1:] and node.database is node.system:
        del node.variables["RS3GW_BODY_DIRS"]
        node.variables["RS3GW_DATA_DIR"] = f"{node.home}/disk-{{1...{len(node.disks)}}}"
    return _start_like_minio(node)


def _start_like_minio(node):
    node.variables |= {"MINIO_ROOT_USER": "minio-root", "MINIO_ROOT_PASSWORD": PASSWORD}
    address = node.variables.pop("RS3GW_BIND_ADDR")
    node.service = ["server", node.variables["RS3GW_DATA_DIR"], "--address", address]
    return _password_after_first_start(node)


@way("init-node")
def by_init_node(life, node):
    give_variables(life, node, has_key=True)
    assert node.command("init-node", **FIRST_LOGIN), f"start: {node.output}"
    node.service = ["serve", "--worker"]
    return PASSWORD


@way("migrate")
def by_djangos_commands(life, node):
    give_variables(life, node)
    assert node.command("migrate"), f"start: {node.output}"
    words = "createsuperuser", "--noinput", "--username=admin", "--email="
    assert node.command(*words, DJANGO_SUPERUSER_PASSWORD=PASSWORD), f"start: {node.output}"
    return PASSWORD


@way("cluster")
def by_the_variables_of_a_cluster(life, node):
    give_variables(life, node)
    node.site.cluster_secret = _new_secret(life)
    node.variables |= _cluster_variables(life, node) | {"RS3GW_CLUSTER_NODE_ID": node.node_id}
    return _password_after_first_start(node)


def _password_after_first_start(node):
    """Start a new node. Only a node that generates its secret key also generates a login."""
    if "RS3GW_SECRET_KEY" in node.variables:
        assert node.start(**FIRST_LOGIN), f"start: {node.output}"
        return PASSWORD
    assert node.start(), f"start: {node.output}"
    printed = re.search(r"(?:user admin|with the) password\s+(\S+)", node.output)
    assert printed, f"shut out: {node} prints no password: {node.output}"
    return printed[1]


def _new_secret(life):
    return life.rng.randbytes(32).hex()


def give_variables(life, node, *, has_key=False):
    """Describe a node without cluster mode. It needs a secret key if its database is apart."""
    node.variables = node.common_settings | {
        "RS3GW_REGION": node.site.region,
        "RS3GW_BIND_ADDR": f"{node.host}:{PORT}",
        "RS3GW_DATA_DIR": str(node.system.path / "data"),
    }
    if node.disks:
        node.variables["RS3GW_BODY_DIRS"] = ",".join(str(bay.path) for bay in node.disks)
    if has_key or "RS3GW_DATABASE_URL" in node.variables:
        node.variables["RS3GW_SECRET_KEY"] = _new_secret(life)


def _cluster_variables(life, node):
    return {
        "RS3GW_CLUSTER_ENABLED": "true",
        "RS3GW_CLUSTER_SECRET": node.site.cluster_secret,
        "RS3GW_CLUSTER_ADVERTISE_ADDR": f"{node.host}:{CLUSTER_PORT}",
        "RS3GW_CLUSTER_TLS": node.common_settings.get("RS3GW_CLUSTER_TLS", "auto"),
        "RS3GW_REPLICATION_MODE": life.installation.mode,
    }


def lacks_cluster_mode(node):
    """Return whether a node is lone. `setup` keeps a node so that it restores or recovers."""
    if node.variables:
        return "RS3GW_CLUSTER_ENABLED" not in node.variables
    settings = node.system.drive.root / "rs3gw.env"
    return settings.exists() and "RS3GW_CLUSTER_ENABLED=false" in settings.read_text()


def enter_cluster_mode(life, site):
    """Restart the site's lone node in cluster mode, unless it has that already."""
    for node in filter(lacks_cluster_mode, site.nodes):
        life.disturb()
        node.stop()
        if node.variables:
            site.cluster_secret = _new_secret(life)
            node.variables |= _cluster_variables(life, node)
        else:
            words = "--set=RS3GW_CLUSTER_ENABLED=true", "--write-mode", life.installation.mode
            is_changed = node.command("setup", *words)
            assert is_changed or life.accidents, f"refused: {node}: {node.output}"
            only_if(is_changed)
        assert node.start() or life.accidents, f"start: {node}: {node.output}"
        life.wait_until(lambda: node.health("ready"))  # noqa: B023


def joins_by_secret(life, site):
    """The operator uses tokens once the secret in the variables no longer lets a node in."""
    return life.installation.joins == "secret" and site.cluster_secret


def give_variables_of_a_member(life, node):
    give_variables(life, node)
    node.variables |= _cluster_variables(life, node) | {"RS3GW_CLUSTER_NODE_ID": node.node_id}
    name_seeds(node, [one for one in node.site.nodes if one.serves])


def name_seeds(node, members):
    """Make the other members the seeds in a node's variables, from its next start on."""
    addresses = [f"{one.host}:{CLUSTER_PORT}" for one in members if one is not node]
    if node.variables and not lacks_cluster_mode(node):
        node.variables["RS3GW_CLUSTER_SEED_NODES"] = ",".join(addresses)
