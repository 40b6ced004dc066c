"""The page "Two sites", command by command, from empty folders."""

import json
import re
import socket
import ssl
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest

from tests import webhooks
from tests.probe.cluster import ROOT, wait_until
from tests.probe.machines import Machine, commands_in, token_in, wait_for_level

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]
PAGE = "two-sites.md"
STEPS_MAX = 15
SECONDS = 180


@pytest.fixture
def webhook():
    with webhooks.webhook() as server:
        yield server


@pytest.fixture
def machines():
    ports, made = {}, {}
    with ExitStack() as stack:
        for name in dict(commands_in(PAGE)):
            made[name] = Machine(name, ports, first=made.get("east-1"))
            stack.callback(made[name].remove)
        yield made


def wait_for_channel(machine, name):
    """A standby that was too busy to take a new channel fetches it a few seconds later."""
    wait_until(lambda: name in machine.shell("rs3gw --json alerts channels"), SECONDS, name)


def follow_page(machines, own_values):
    """Run each block with the reader's values for the examples; return what was printed."""
    printed = []
    for name, script in commands_in(PAGE):
        values = own_values | ({"TOKEN": token_in(printed[-1])} if "TOKEN" in script else {})
        typed = re.sub("|".join(map(re.escape, values)), lambda m, v=values: v[m[0]], script)
        if "rs3gw alerts test" in script:
            wait_for_channel(machines[name], script.split()[-1])
        if "rs3gw setup" in script:
            machines[name].start(typed)
            machines[name].wait_until_ready()
        else:
            printed.append(machines[name].shell(typed))
    return "".join(printed)


def certificate_at(port):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", port), 60) as raw, context.wrap_socket(raw) as tls:
        return tls.getpeercert(binary_form=True)


def test_page_leads_to_two_sites_with_tls_backup_and_alert(machines, webhook, tmp_path):
    steps = re.findall(r"^\*\*\d+\.\*\*", (ROOT / "docs/guide" / PAGE).read_text(), re.MULTILINE)
    assert len(commands_in(PAGE)) < len(steps) <= STEPS_MAX

    # No second backup becomes due during the test.
    later = datetime.now(UTC) + timedelta(hours=12)
    printed = follow_page(
        machines,
        {
            "/var/backups/rs3gw": f"{tmp_path}/backups --at {later:%H:%M}",
            "https://chat.example.com/hook": webhook.url,
            "rs3gw setup": "rs3gw setup --set RS3GW_LOCAL_TARGETS=loopback",
        },
    )

    def open_items():
        items = machines["east-2"].api("GET", "/api/checklist")["items"]
        return {item["id"] for item in items if not item["is_done"]}

    assert "hello" in printed
    assert "passed" in printed
    assert len({certificate_at(machine.port + 1) for machine in machines.values()}) == 4
    assert len(list(tmp_path.glob("backups/*.rs3gw-region"))) == 1
    assert {json.loads(body)["region"] for _, body in webhook.messages} == {
        "us-east-1",
        "eu-west-1",
    }
    wait_until(lambda: open_items() == {"tls", "second_factor"}, SECONDS, "two items are left")
    for name in ("east-1", "east-2", "east-3"):
        wait_for_level(machines[name], "ok", SECONDS)
