"""Which commands there are, and where each runs. The help page and the manual are made from it."""

from collections.abc import Mapping

PAGE: Mapping[str, Mapping[str, str]] = {
    "Start": {
        "setup": "Make this machine a node: a new region, or one more node or site with a token",
        "serve": "Run the node; with --init --worker, that is all it needs",
        "server": "Run a node with MinIO's command line and variables",
        "demo": "Try two regions with sample data on this machine",
    },
    "See how it is": {
        "overview": "Is data at risk, and why?",
        "checklist": "What is left to do before production?",
        "status": "The region, its health, what may fail, and the room left",
        "sync": "Does each node and region have everything?",
        "alerts": "What fires, and who is told",
        "trace": "Where an object is, and why it is not elsewhere",
        "failures": "Changes that do not arrive",
        "work": "Long work that is under way",
        "tasks": "Background tasks, with their last run and error",
        "protection": "How many disks or nodes may fail",
        "outage": "What would fail without a node or region",
        "audit": "Who changed what",
    },
    "Buckets and access": {
        "buckets": "List, make, search, restore and delete buckets",
        "users": "S3 accounts and users",
        "keys": "S3 access keys",
        "encryption-keys": "Named keys for SSE-KMS",
        "policies": "Named S3 policies",
        "groups": "Groups of S3 users",
        "sessions": "Temporary credentials",
        "explain": "Why an S3 request is allowed or denied",
        "targets": "Where bucket notifications go",
        "storage-classes": "Keep objects at another S3 endpoint",
        "imports": "Move in from MinIO or another S3 server",
        "takeover": "Finish the takeover of MinIO's drives",
    },
    "Nodes and disks": {
        "nodes": "The nodes of the region",
        "join-token": "Invite and approve new nodes",
        "join": "Join a region, or rejoin it after leaving",
        "maintenance": "Let a node be down for a time without a rebuild",
        "leave": "Take the node out of its region",
        "disks": "Add, drain, replace and remove disks",
        "rebalance": "Move large objects to the nodes where they belong",
    },
    "Other sites": {
        "mirror": "Let another region keep a copy of everything",
        "failover": "Move the main region, or see what that would lose",
        "drill": "Practise a fail-over",
        "held-deletes": "Undo or release deletes that came from another region",
        "held-changes": "Approve or reject risky changes that came from another region",
        "regions": "Pair, test and pause other regions",
        "rules": "Copy single buckets to other regions",
        "grants": "Let accounts write their own rules",
        "jobs": "Copies and comparisons between regions",
        "conflicts": "Decide between concurrent writes",
    },
    "Back up and repair": {
        "backup": "Schedule, make, check and restore backups",
        "rehearsal": "Check a restore that was made with --rehearsal",
        "confirm": "Let a restored or copied node replace the original",
        "instances": "Choose between two running copies of a region",
        "unknown-files": "Files that a restored index does not know",
        "compare": "Compare with other nodes or a region, and repair",
        "scrub": "Check all objects for damage",
        "clock": "Correct times that a wrong clock has stored",
        "reset-login": "Give somebody a new password for the admin",
    },
    "Maintain": {
        "config": "Keep the region's configuration in a file",
        "check": "Check the settings, and what a start or an upgrade would do",
        "systemd": "Show or install the node's services",
        "worker": "Run the background work in a process of its own",
        "init-node": "Create a new node's tables, first login and first key",
        "migrate": "Only create or upgrade the tables, and make a new secret key",
        "cluster-secret": "Replace the secret that the nodes share",
        "cluster-ca": "Issue the nodes' certificates from your own authority",
        "reseal": "Encrypt stored secrets with a new secret key",
        "move-bodies": "Move large objects to or from another S3 store",
        "shrink-database": "Give the database's unused space back to the disk",
        "devcluster": "Run clusters for tests",
        "version": "Print the release of this program",
    },
    "From elsewhere, and in scripts": {
        "login": "Get a token for --url",
        "tokens": "Your tokens",
        "routes": "List the requests of the REST API",
        "api": "Send any of them",
        "completion": "Print the completion for bash, zsh or fish",
    },
}
SUMMARIES = {name: summary for section in PAGE.values() for name, summary in section.items()}
# What `rs3gw --help` shows. `rs3gw help --all` shows the whole `PAGE`.
EVERYDAY: Mapping[str, tuple[str, ...]] = {
    "Start": ("setup", "serve", "demo", "login"),
    "See how it is": ("overview", "sync"),
    "Buckets and access": ("buckets", "users", "keys"),
    "Nodes, disks and backups": ("nodes", "disks", "backup"),
    "Other sites": ("regions", "rules", "mirror", "failover"),
}

# These need the files or processes of the machine. Management commands declare and run them.
ON_MACHINE: Mapping[str, str] = {
    **{
        name: f"{SUMMARIES[name]}."
        for name in (
            *("setup", "serve", "demo", "join", "clock", "reset-login", "check", "systemd"),
            *("worker", "init-node", "migrate", "cluster-ca", "reseal", "move-bodies"),
            *("server", "shrink-database", "devcluster", "version"),
        )
    },
    "backup create": "Write one backup to a file; the node may be running.",
    "backup list": "List the backups in a folder or a bucket.",
    "backup verify": "Check a whole backup.",
    "backup open": "Serve a backup from a temporary folder.",
    "backup restore": "Restore this node from a backup.",
    "backup disk-key": "Print the key with which a lone node's disks bring it back.",
    "backup secrets": "Write the secrets in a backup to files.",
    "cluster-secret export": "Print the secrets, encrypted, for a node that was down.",
    "cluster-secret take": "Read the output of `export` on that node.",
    "unknown-files paths": "Print the path of each file.",
    "unknown-files export": "Write the files into a folder, with pieces joined.",
}
# Where the management command is not simply the name with underscores.
MANAGEMENT_WORDS = {
    "unknown-files paths": ("unknown", "--paths"),
    "unknown-files export": ("unknown", "--export"),
}

# Released names that keep their options and output, and today's name of each.
FORMER_NAMES: Mapping[str, str] = {
    "cluster_ca": "cluster-ca",
    "cluster_secret": "cluster-secret",
    "cluster_status": "nodes",
    "confirmation": "confirm",
    "create_user": "users create",
    "import_bucket": "imports",
    "import_minio": "imports start-minio",
    "init_node": "init-node",
    "join_token": "join-token",
    "list_users": "users",
    "move_bodies": "move-bodies",
    "region_pair": "regions pair",
    "region_test": "regions test",
    "reset_login": "reset-login",
    "sync_status": "sync",
    "unknown": "unknown-files",
    "what_if": "rules preview",
}
# The former names that are today's command under another name, apart from the output.
SAME_AS: Mapping[str, str] = {
    **{name: FORMER_NAMES[name] for name in ("region_test", "sync_status", "what_if")},
    **{
        f"{name} {step}": f"{FORMER_NAMES[name]} {step}"
        for name, steps in (
            ("cluster_secret", "status rotate export take"),
            ("import_bucket", "start finish pause resume cancel"),
            ("join_token", "create list approve refuse revoke"),
        )
        for step in steps.split()
    },
}

# Released as commands that ignore RS3GW_URL: on a node, `leave` must not remove another node.
PREFER_OWN_NODE = frozenset(
    {
        *("audit", "compare", "confirm", "leave", "outage", "rebalance", "scrub"),
        *("cluster_secret", "import_bucket", "import_minio", "join_token", "list_users"),
        *("region_pair", "region_test", "sync_status", "what_if"),
    }
)
# Released as Django's management commands. Scripts on a node read their `node_formats`, and may
# spell them as argparse allowed. The list is closed.
MANAGEMENT_NAMES = PREFER_OWN_NODE | {
    *("alerts", "config", "conflicts", "disks", "drill", "failover", "jobs", "mirror", "trace")
}


def has_management_name(command: str) -> bool:
    return command.partition(" ")[0] in MANAGEMENT_NAMES
