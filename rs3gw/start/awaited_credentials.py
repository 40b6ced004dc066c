"""Creates and prints the first admin login and access key of a new region, once its nodes have met.

A region is a cluster of nodes. An empty node that is configured with the addresses of other nodes
cannot tell whether the region is new or the others are only down. So it creates neither credential
at its start. Instead, it marks each credential that it would have created as "awaited".

The web process then calls `settle_in_background`. Its thread keeps asking the other nodes whether
they have the credentials, and passes their answers to `advance`. For example, nodes A and B start
empty, and each learns that the other has no login. Both compute that A must create the login. A
creates and prints the login, and B prints that the login is in A's output. On a later poll,
both see that the login exists, and stop waiting for it.
"""

import logging
import sys
import threading
from collections.abc import Mapping

from django.conf import settings
from django.db import DatabaseError

from cluster import conf, selectors
from rs3gw.common import clock, stopping
from rs3gw.common.database import release_connections
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import operator_lines
from rs3gw.s3.accounts import first_credentials
from rs3gw.s3.accounts.core.first_creator import Credential, Outcome, Report, choose
from rs3gw.start import first_key, first_login

logger = logging.getLogger(__name__)
# The pause between two polls of the other nodes grows by 20% each time, from the first value to the
# second. It is short for nodes that start together, and long while a node is still missing.
FIRST_PAUSE_SECONDS = 0.5
PAUSE_SECONDS_MAX = 5.0
# For the printed messages: what each credential is called, and the command that creates it by hand.
NAMES = {Credential.LOGIN: "login", Credential.KEY: "access key"}
COMMANDS = {Credential.LOGIN: "rs3gw createsuperuser", Credential.KEY: "rs3gw keys create"}


def settle_in_background() -> None:
    """Start the thread that waits for or creates the first credentials, if this node awaits any."""
    is_clustered = conf.is_enabled()
    if is_clustered and _awaited_credentials():
        threading.Thread(target=_poll_while_awaited, name="first-credentials", daemon=True).start()


def _awaited_credentials() -> list[Credential]:
    """Return the kinds of credential that this node is still waiting for."""
    return list(filter(first_credentials.is_awaited, Credential))


def _poll_while_awaited() -> None:
    """Poll the other nodes and print each new message, until no credential is awaited any more.

    There is no time limit, because the last node of a new region may start days later.
    """
    printed: set[str] = set()
    pause_seconds = FIRST_PAUSE_SECONDS
    while _awaited_credentials() and not stopping.is_stopping():
        try:
            answers = first_credentials.ask_region()
            for credential in _awaited_credentials():
                text = advance(credential, answers)
                if text and text not in printed:
                    printed.add(text)
                    sys.stdout.write(f"{operator_lines.formatted(text)}\n")
                    sys.stdout.flush()
        except (Rs3gwError, DatabaseError, OSError) as error:
            logger.warning("the first login or access key has to wait: %s", error)
        finally:
            # Hold no database connection during the pause.
            release_connections()
        clock.sleep(pause_seconds)
        pause_seconds = min(PAUSE_SECONDS_MAX, pause_seconds * 1.2)


def advance(credential: Credential, answers: Mapping[str, Report | None]) -> str:
    """Create a credential, stop awaiting it, or keep waiting, as the nodes' answers require.

    `choose` turns the answers into an outcome, and may name a node as the credential's `creator`:

    - `UNKNOWN`: a node has not answered, and may have the credential. Keep waiting.
    - `CHOSEN`: the region is new, and `creator` must create the credential. Create it if this node
      is the creator. Otherwise keep waiting, since a later poll may choose this node instead.
    - `EXISTS`: the region has the credential. Stop waiting. `creator` is the node that printed the
      credential, or None if that is not known.
    - `NOBODY`: the region is new, but no node is set up to create the credential. Stop waiting.

    Args:
        answers: The report of each other node by its address; None for a node that did not answer.

    Returns:
        The text to print for the operator; "" if there is nothing to say.
    """
    own_report = first_credentials.own_report()
    choice = choose(credential, own_report, answers)
    name, region, creator = NAMES[credential], settings.RS3GW_REGION, choice.creator
    if choice.outcome is Outcome.UNKNOWN:
        silent_addresses = ", ".join(
            sorted(address for address, report in answers.items() if report is None)
        )
        return (
            f"If the region {region} is new, one node prints its first {name} once all have "
            f"answered. This node waits for {silent_addresses}. To go on without them, run "
            f"`{COMMANDS[credential]}`."
        )
    is_this_node_creator = creator is not None and creator.node_id == own_report.node_id
    if choice.outcome is Outcome.CHOSEN and is_this_node_creator:
        return _create_credential(credential)
    if choice.outcome in (Outcome.EXISTS, Outcome.NOBODY):
        first_credentials.end_waiting(credential)
    # The rest only picks the message.
    if is_this_node_creator:
        # `EXISTS`: this node has printed the credential after an earlier poll.
        return ""
    if creator is not None:
        # Another node has printed the credential (`EXISTS`), or is about to (`CHOSEN`).
        return (
            f"The first {name} of the region {region} is in the output of {creator.node_id} "
            f"({creator.address}), and works on this node too."
        )
    if choice.outcome is Outcome.EXISTS:
        return f"The {name}s of the region {region} work on this node too."
    # Only `NOBODY` is left.
    return f"The region {region} has no {name} yet. Create one with `{COMMANDS[credential]}`."


def _create_credential(credential: Credential) -> str:
    """Create a credential and return the lines to print; "" while this node refuses writes."""
    if selectors.write_refusal_reason():
        return ""
    # The new secret can be printed only now, so nothing may fail between creating and printing it.
    # Therefore this node is recorded as the creator first, and `end_waiting` is not called here.
    # The next call of `advance` finds that the credential exists, and ends the wait.
    first_credentials.record_creation(credential)
    if credential is Credential.KEY:
        return first_key.create_awaited()
    return first_login.create_awaited()
