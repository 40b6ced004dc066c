"""Writes the scripts that point `aws` and `rs3gw` in a shell at a development cluster."""

import shlex
import shutil
import sys
from pathlib import Path

from rs3gw.common import installation
from rs3gw.common.environment import env_file
from rs3gw.common.private_file import write_durably
from rs3gw.server.devcluster import demo_node
from rs3gw.server.devcluster.node_requests import call
from rs3gw.server.devcluster.state import Node, State, first_nodes

# Left over from work with another store, these would override the script's variables.
OVERRIDING = (
    "AWS_PROFILE AWS_DEFAULT_PROFILE AWS_SESSION_TOKEN AWS_SECURITY_TOKEN AWS_ENDPOINT_URL_S3 "
    "AWS_ENDPOINT_URL_STS AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"
)
_UNSET_SH = rf"unset {OVERRIDING} $(env | sed -n 's/^\(RS3GW_[A-Z0-9_]*\)=.*/\1/p')"
_UNSET_FISH = f"set --erase --global {OVERRIDING} (set --names | string match 'RS3GW_*')"


def scripts(state: State, directory: Path) -> dict[str, Path]:
    """Return the script for each region. The one for fish has the suffix `.fish`."""
    main, *others = (node["region"] for node in first_nodes(state))
    return {main: directory / "activate"} | {r: directory / f"activate-{r}" for r in others}


def write(state: State, directory: Path) -> None:
    """Write the scripts and the files that they name; only their owner may read them."""
    programs = directory / "bin"
    _write_programs(programs)
    path = f'export PATH={shlex.quote(str(programs))}:"$PATH"'
    for node in first_nodes(state):
        settings = directory / "secrets" / f"{node['region']}{demo_node.SUFFIX}"
        if node is state["nodes"][0]:
            settings = directory / demo_node.FIRST_NODE
        write_durably(settings, _settings(state, node, settings.with_suffix(".token")))
        variables = _aws_variables(state, node) | {env_file.VARIABLE: str(settings)}
        exports = [f"export {name}={shlex.quote(value)}" for name, value in variables.items()]
        script = scripts(state, directory)[node["region"]]
        for file, unset in ((script, _UNSET_SH), (script.with_suffix(".fish"), _UNSET_FISH)):
            write_durably(file, "\n".join([unset, *exports, path, ""]))


def has_aws(directory: Path) -> bool:
    """Return whether a shell finds `aws` after it has run a script."""
    return (directory / "bin" / "aws").exists() or bool(shutil.which("aws"))


def _write_programs(programs: Path) -> None:
    """Provide `rs3gw`, which a checkout does not install, and `aws` if it is installed with us."""
    rs3gw, aws = programs / "rs3gw", programs / "aws"
    # Not `manage.py`, whose help is Django's.
    checkout = (
        "" if installation.IS_INSTALLED else f"PYTHONPATH={shlex.quote(str(installation.HOME))} "
    )
    write_durably(
        rs3gw, f'#!/bin/sh\n{checkout}exec {shlex.quote(sys.executable)} -P -m rs3gw "$@"\n'
    )
    rs3gw.chmod(0o700)
    aws.unlink(missing_ok=True)
    if (installed := Path(sys.executable).with_name("aws")).exists():
        aws.symlink_to(installed)


def _settings(state: State, node: Node, token_file: Path) -> str:
    """Return the settings for management commands and for commands that use REST."""
    if not token_file.exists():
        response = call(state, node, "POST", "/api/tokens/", {"name": "demo shell"})
        write_durably(token_file, response.json()["token"])
    values = node["env"] | {"RS3GW_URL": node["s3_url"], "RS3GW_TOKEN_FILE": token_file}
    if state.get("ca_file"):
        values["SSL_CERT_FILE"] = state["ca_file"]
    return "".join(f"{name}='{value}'\n" for name, value in values.items())


def _aws_variables(state: State, node: Node) -> dict[str, str]:
    return {
        "AWS_ENDPOINT_URL": node["s3_url"],
        "AWS_ACCESS_KEY_ID": state["access_key"],
        "AWS_SECRET_ACCESS_KEY": state["secret_key"],
        "AWS_REGION": node["region"],
        "AWS_DEFAULT_REGION": node["region"],
        **({"AWS_CA_BUNDLE": state["ca_file"]} if state.get("ca_file") else {}),
    }
