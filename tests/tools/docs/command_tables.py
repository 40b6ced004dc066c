"""The tables of commands and of their former names."""

from rs3gw.command_line import catalog
from rs3gw.command_line.commands import remote
from tests.helpers.command_lines import listed_commands
from tests.tools.docs.generated_parts import table

PAGES = {
    "../guide/install.md": "setup serve systemd",
    "../guide/nodes.md": "nodes join-token join leave",
    "../guide/access-keys.md": "users keys policies groups explain",
    "../guide/users.md": "audit reset-login tokens",
    "../guide/move-from-minio.md": "imports server takeover",
    "../alerts.md": "alerts",
    "api.md": "routes api",
    "backup.md": "backup confirm unknown-files",
    "buckets.md": "buckets",
    "configuration.md": "config",
    "conflicts.md": "conflicts",
    "connect-a-region.md": "regions",
    "demo.md": "demo",
    "disks.md": "disks shrink-database",
    "failover.md": "failover drill",
    "grants.md": "grants",
    "instances.md": "instances",
    "mirrors.md": "mirror held-deletes held-changes",
    "monitoring.md": "overview sync tasks",
    "notifications.md": "targets",
    "reliability.md": "clock scrub",
    "rules.md": "rules jobs",
    "s3-storage.md": "move-bodies",
    "security.md": "cluster-secret cluster-ca reseal",
    "encryption-keys.md": "encryption-keys",
    "storage-classes.md": "storage-classes",
    "temporary-credentials.md": "sessions",
    "upgrade.md": "check",
}


def render(which: str = "") -> str:
    if which == "former":
        names = catalog.FORMER_NAMES.items()
        return table(("Former name", "Today"), ((f"`{old}`", f"`{new}`") for old, new in names))
    rows = []
    for title, commands in catalog.PAGE.items():
        rows.append((f"**{title}**", "", ""))
        rows += [_row(name, summary) for name, summary in commands.items()]
    return table(("Command", "For", "Steps"), rows)


def _row(name: str, summary: str) -> tuple[str, str, str]:
    page = next((page for page, names in PAGES.items() if name in names.split()), "")
    steps = (_marked(step, f"{name} {step}") for step, _ in listed_commands(remote.commands[name]))
    return _marked(name, name), f"[{summary}]({page})" if page else summary, ", ".join(steps)


def _marked(word: str, name: str) -> str:
    return f"`{word}`" + (r"\*" if name in catalog.ON_MACHINE else "")
