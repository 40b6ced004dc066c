"""What an operator chooses for a node, and the settings that follow from it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Self

from cluster.core import token_states
from cluster.core.config import NODE_ID, PORT_MAX
from replication.regions.core import pairing_tokens
from rs3gw.common import pasted_text, typed_addresses
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pasted_text import name_invisible
from rs3gw.common.typed_values import Unreadable

DEFAULT_PORT = 9000
DEFAULT_REGION = "us-east-1"
# Leaves room for an address in a name of 63 characters.
HOST_CHARS_MAX = 40
_OF_ADDRESSES = ("_ADDR", "_SEED_NODES", "_ENDPOINT", "_PUBLIC_URL", "_ISSUER")
_OWN_OPTIONS = {
    "RS3GW_REGION": "--region",
    "RS3GW_CLUSTER_NODE_ID": "--name",
    "RS3GW_BODY_DIRS": "--disks",
}


class SetupError(Rs3gwError):
    """The setup cannot go on; the message says what to do."""

    code = "SetupError"


@dataclass(frozen=True, slots=True)
class Address:
    """Where others reach a node. S3 and the admin use `port`, and nodes the next one."""

    host: str
    port: int | None = None

    @classmethod
    def parse(cls, text: str) -> Self:
        try:
            host, port = typed_addresses.host_and_port(text)
        except Unreadable as error:
            raise SetupError(str(error)) from None
        if port == PORT_MAX:
            raise SetupError(f"Nodes use the next port too. Choose a port below {PORT_MAX}.")
        if host in ("0.0.0.0", "[::]"):  # noqa: S104  (it is refused)
            raise SetupError(f"Nobody can connect to {host}. Give this machine's own address.")
        return cls(host, port)


@dataclass(frozen=True, slots=True, kw_only=True)
class Token:
    """A token with which a node joins `region`, or starts its standby; `host` made it."""

    text: str
    region: str
    host: str
    is_for_mirror: bool

    @classmethod
    def parse(cls, text: str) -> Self:
        is_for_mirror = pairing_tokens.PREFIX in pasted_text.token(text)
        prefix = pairing_tokens.PREFIX if is_for_mirror else token_states.PREFIX
        text = pasted_text.token(text, prefix)
        try:
            if is_for_mirror:
                pairing = pairing_tokens.PairingToken.from_text(text)
                region, addresses = pairing.region, [pairing.endpoint]
            else:
                region, addresses = token_states.region_and_seeds(text)
        except pairing_tokens.BadToken, token_states.BadToken:
            addresses = []
        if not addresses:
            raise SetupError(
                "This is not a whole token. Copy all of it from `rs3gw join-token create`, or for "
                "a second site from `rs3gw mirror invite`."
            )
        host = addresses[0].rpartition("://")[2].rpartition(":")[0]
        return cls(text=text, region=checked_name(region), host=host, is_for_mirror=is_for_mirror)


@dataclass(frozen=True, slots=True, kw_only=True)
class Choices:
    """Flags and answers. What is empty keeps its present value, or gets its default."""

    token: Token | None = None
    region: str = ""
    name: str = ""
    address: Address | None = None
    disks: tuple[str, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict)

    @property
    def join_token(self) -> Token | None:
        return self.token if self.token and not self.token.is_for_mirror else None

    @property
    def mirror_token(self) -> Token | None:
        return self.token if self.token and self.token.is_for_mirror else None


def checked_name(text: str) -> str:
    if not NODE_ID.fullmatch(text):
        raise SetupError(
            name_invisible(
                f"{text} cannot be a name. Use up to 63 lower-case letters, digits, dots and "
                f"hyphens, as in {name_after(text)}.",
                text,
            )
        )
    return text


def parse_setting(text: str) -> tuple[str, str]:
    name, sign, value = text.partition("=")
    if not sign or not re.fullmatch(r"[A-Z][A-Z0-9_]*", name):
        raise SetupError("Write a setting like --set RS3GW_LOG_LEVEL=debug.")
    if name in _OWN_OPTIONS:
        raise SetupError(f"Use {_OWN_OPTIONS[name]} instead of --set {name}.")
    if name.endswith(_OF_ADDRESSES) and name.startswith("RS3GW_"):
        for address in value.split(","):
            if problem := typed_addresses.address_problem(address.strip()):
                raise SetupError(f"{name}: {problem}")
    return name, value


def name_after(host_name: str, suffix: str = "") -> str:
    """Return a node's name; `suffix` tells apart nodes whose hosts have the same name."""
    text = f"{host_name.partition('.')[0][:HOST_CHARS_MAX]} {suffix[-21:]}"
    return "-".join(re.findall("[a-z0-9]+", text.lower())) or "node"


def region_for(choices: Choices, present: str, default: str) -> str:
    """Return the node's region; `present` is "" if it may still be chosen."""
    joined = choices.join_token.region if choices.join_token else ""
    if joined and choices.region not in ("", joined):
        raise SetupError(
            f"This token adds a node to {joined}. Leave out --region, or get a token for a second "
            "site from `rs3gw mirror invite`."
        )
    region = joined or choices.region or present or default
    refuse_change("region", present, region)
    if choices.mirror_token and region == choices.mirror_token.region:
        raise SetupError(f"The main site is called {region}. Give the standby another --region.")
    return region


def refuse_change(what: str, present: str, wanted: str) -> None:
    if present and wanted not in ("", present):
        raise SetupError(
            f"The {what} of this node is {present}, and cannot become {wanted}. Nothing was "
            "changed. Set up another node in an empty folder, or on another machine."
        )
