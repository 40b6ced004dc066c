"""The guide's commands, pasted into new Debian machines with systemd."""

import json
import re
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from rs3gw.version import VERSION
from tests.helpers.nodes.machines import HOSTS, commands_in, token_in
from tests.helpers.nodes.released_code import FORMAT_7
from tests.helpers.source_files import ROOT
from tests.real_nodes.installations.debian import blocks_after, get_python, s3_curl

pytestmark = pytest.mark.timeout(1800)
CHAT = "10.2.0.5"
# Too large for the database.
FILE = "requirements.txt"
INSTALL = "sh docker/systemd/install.sh"
STARTS = "systemctl show --property InvocationID rs3gw-web rs3gw-worker"
MOUNT_BACKUPS = """
    rs3gw systemd --install
    install -d -o rs3gw /share/backups
    echo '/share/backups /var/backups/rs3gw none bind' >> /etc/fstab && mount /var/backups/rs3gw
"""


def key_in(printed):
    return re.search(r"access key (\S+) secret (\S+)", printed).groups()


def wait_until_ready(machine):
    machine.wait_for(f"curl -sS --fail-with-body http://{machine.address}:9000/healthz/ready")


def upload(machine, key, name):
    url = f"http://{machine.address}:9000/photos/{name}"
    machine.run(f"(echo {name}; cat {FILE}) > /tmp/body; {s3_curl(*key)} -T /tmp/body {url}")


def has_object(machine, key, name):
    body = machine.run(f"{s3_curl(*key)} http://{machine.address}:9000/photos/{name}")
    return body == f"{name}\n{(ROOT / FILE).read_text()}".strip()


def mount_disk(machine, path):
    machine.run(f"""
        mkdir -p {path}; echo "$(mktemp -d -p /share) {path} none bind" >> /etc/fstab
        mount {path}; chown rs3gw: {path}
    """)


def state_of(machine, paths="/opt /usr/local/bin /etc/systemd/system"):
    """Return a checksum of the names and times of some files."""
    files = f"find {paths} -name __pycache__ -prune -o ! -type d -printf '%p %C@\\n'"
    return machine.run(f"{files} | sort | md5sum")


def pythons_of_services(machine):
    pids = "systemctl show --value --property MainPID rs3gw-web rs3gw-worker"
    programs = machine.run(f"for pid in $({pids}); do readlink /proc/$pid/exe; done")
    return set(programs.split())


def start_chat(machine):
    machine.write("/root/chat.py", Path(__file__).with_name("chat_server.py").read_text())
    machine.run("""
        openssl req -x509 -newkey rsa:2048 -nodes -keyout /root/chat.key -out /share/chat.crt \
            -subj /CN=chat -addext subjectAltName=DNS:chat.example.com
        systemd-run python3 /root/chat.py
    """)
    return machine


def test_installer_says_how_to_get_the_python_that_debian_lacks(installation):
    status, printed = installation.first_try
    assert status == 1
    assert "needs Python 3.15" in printed and "python3 is Python 3.11" in printed
    assert '"Get Python" in docs/guide/install.md' in printed


@pytest.fixture(scope="class")
def chooser(new_server):
    return new_server("chooser", "10.0.0.12")


class TestChoiceOfPython:
    @pytest.mark.parametrize(
        ("preparation", "python", "reason"),
        [
            ("", "python3", "is Python 3.11"),
            ("", "/srv/nothing", "is not installed"),
            (
                "cp -a /opt/python /home/python; ln -s /home/python/bin/python3.15 /srv/link",
                "/srv/link",
                "is in /home, which the services cannot see",
            ),
            (
                "mkdir -m 700 /srv/closed; cp -a /opt/python /srv/closed",
                "/srv/closed/python/bin/python3.15",
                "is closed to the user rs3gw by the permissions of /srv/closed",
            ),
        ],
        ids=["old", "missing", "in a home", "private"],
    )
    def test_unusable_one_is_refused(self, chooser, preparation, python, reason):
        chooser.run(preparation)
        before = state_of(chooser)
        status, printed = chooser.attempt(f"PYTHON={python} {INSTALL}")
        assert status == 1 and f"{python} {reason}." in printed
        assert state_of(chooser) == before

    def test_named_one_is_used_and_kept(self, chooser):
        chooser.run("cp -a /opt/python /srv/other")
        for variable in ("PYTHON=/srv/other/bin/python3.15", ""):
            chooser.run(f"{variable} {INSTALL}")
            used = chooser.run("readlink -f /opt/rs3gw/venv-3.15/bin/python")
            assert used == "/srv/other/bin/python3.15"


@pytest.fixture(scope="class")
def sites(new_server):
    """The page "Two sites", with nothing but its tokens and its key filled in."""
    chat, steps = start_chat(new_server("chat", CHAT)), commands_in("two-sites.md")
    machines = {name: new_server(name, HOSTS[name]) for name in dict(steps)}
    for machine in machines.values():
        machine.run(f"echo {CHAT} chat.example.com >> /etc/hosts")
        machine.run("cat /share/chat.crt >> /etc/ssl/certs/ca-certificates.crt")
    machines["east-1"].run(MOUNT_BACKUPS)
    printed = []
    for name, script in steps:
        token = token_in(printed[-1]) if "TOKEN" in script else ""
        printed.append(machines[name].run(script.replace("TOKEN", token)))
        key = key_in(printed[0])
        machines[name].variables |= {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1]}
    return SimpleNamespace(machines=machines, chat=chat, key=key, printed="\n".join(printed))


class TestTwoSites:
    def test_page_leads_to_tls_backup_alerts_and_a_passed_drill(self, sites):
        assert re.search("^hello$", sites.printed, re.MULTILINE) and "passed" in sites.printed
        messages = map(json.loads, sites.chat.run("cat /root/messages").splitlines())
        assert {message["region"] for message in messages} == {"us-east-1", "eu-west-1"}
        certificates = {
            sites.chat.run(f"openssl s_client {machine.address}:9001 2>&1 | openssl x509")
            for machine in sites.machines.values()
        }
        assert len(certificates) == 4

        first = sites.machines["east-1"]
        ask = f"curl -sS -u admin:$(cat /etc/rs3gw/admin_password) http://{first.address}:9000/api"
        left = "{one['id'] for one in json.load(sys.stdin)['items'] if not one['is_done']}"
        check = f"import json, sys; left = {left}; assert left == {{'tls', 'second_factor'}}, left"
        first.wait_for(f'{ask}/checklist | python3 -c "{check}"')
        check = (
            "import json, sys; found = json.load(sys.stdin); assert found['level'] == 'ok', found"
        )
        first.wait_for(f'{ask}/overview | python3 -c "{check}"')

    def test_lost_region_comes_back_from_its_backup(self, sites, new_server):
        upload(sites.machines["east-1"], sites.key, "saved")
        sites.machines["east-1"].run("rs3gw backup now")
        for machine in sites.machines.values():
            machine.cut_power()

        machine = new_server("new", HOSTS["east-1"])
        machine.run(MOUNT_BACKUPS)
        machine.write("backup.key", re.search(r"\b[0-9a-f]{64}\b", sites.printed)[0])
        (_, restore), (_, confirm) = commands_in("backups.md", "Bring a lost region back")
        machine.run(restore)
        machine.run(f"{confirm.strip()} --yes")

        assert has_object(machine, sites.key, "saved")
        upload(machine, sites.key, "afterwards")


@pytest.fixture(scope="class")
def former(network):
    """A node of 0.5.0, the last release for Debian's Python, without disks; and its key."""
    words = ["git", "archive", "--prefix=old/", "-o", network.share / "old.tar", FORMAT_7]
    subprocess.run([*words, ":!tests", ":!docs/screenshots"], cwd=ROOT, check=True)
    with network.machine("one", "10.0.0.9") as machine:
        machine.run("apt-get update && apt-get install -y python3-venv")
        machine.run(f"tar -xf /share/old.tar -C /root; cd /root/old; {INSTALL}")
        key = key_in(machine.run("rs3gw setup --region home --address 10.0.0.9 --systemd"))
        machine.run(f"{s3_curl(*key)} -X PUT http://10.0.0.9:9000/photos")
        upload(machine, key, "old")
        assert VERSION not in machine.run("rs3gw --version")
        yield machine, key


@pytest.fixture(scope="class")
def upgrade(former):
    """Follow the guide without Python 3.15 and then with it; return what was seen on the way."""
    machine, key = former
    block = blocks_after("upgrading.md", "As a service under systemd")[0]
    until_restart, restart, rest = block.partition("systemctl restart rs3gw-web rs3gw-worker")

    def look():
        return {
            "all files": state_of(machine),
            "version": machine.run("rs3gw --version"),
            "environment": state_of(machine, "/opt/rs3gw/venv"),
            "starts": machine.run(STARTS),
            "pythons": pythons_of_services(machine),
        }

    seen = SimpleNamespace(at_first=look(), refusal=machine.run(block))
    seen.without_python = look()

    get_python(machine)
    seen.printed = machine.run(until_restart + rest)
    upload(machine, key, "meanwhile")
    # The node has not yet loaded this page's templates.
    seen.page = machine.run("curl -sS --fail --location http://10.0.0.9:9000/admin/")
    seen.before_restart = look()

    machine.run(restart)
    wait_until_ready(machine)
    machine.run(re.search(r"rm -r \S+", seen.printed)[0])
    return seen


@pytest.fixture(scope="class")
def upgraded(former, upgrade):
    return former


class TestOneNode:
    def test_upgrade_without_the_new_python_changes_nothing(self, upgrade):
        assert "needs Python 3.15" in upgrade.refusal
        assert upgrade.without_python == upgrade.at_first

    def test_running_node_keeps_its_environment_until_the_restart(self, upgrade, upgraded):
        for name in ("environment", "starts", "pythons"):
            assert upgrade.before_restart[name] == upgrade.at_first[name]
        assert upgrade.at_first["pythons"] == {"/usr/bin/python3.11"}
        assert "password" in upgrade.page
        assert pythons_of_services(upgraded[0]) == {"/opt/python/bin/python3.15"}

    def test_upgrade_keeps_objects_and_keys(self, upgraded):
        machine, key = upgraded
        assert VERSION in machine.run("rs3gw --version")
        assert has_object(machine, key, "old") and has_object(machine, key, "meanwhile")
        assert not machine.run("systemd-analyze verify --man=no rs3gw-{web,worker}.service")

    def test_reload_and_second_setup_restart_nothing(self, upgraded):
        machine, _ = upgraded
        before = machine.run(STARTS)
        machine.run("systemctl reload rs3gw-web")
        assert "is set up already" in machine.run("rs3gw setup --region home --address 10.0.0.9")
        assert machine.run(STARTS) == before

    def test_added_disks_take_objects_after_a_reboot(self, upgraded):
        machine, key = upgraded
        for path in ("/mnt/c", "/data1"):
            mount_disk(machine, path)
            # Both are folders of one file system.
            machine.run(f"rs3gw disks add {path} --yes")
        machine.reboot()
        wait_until_ready(machine)

        machine.run("touch /root/booted")
        for number in range(30):
            upload(machine, key, f"new-{number}")
        for path in ("/mnt/c", "/data1"):
            assert machine.run(f"find {path} -ignore_readdir_race -size +50k -newer /root/booted")
        assert has_object(machine, key, "old")

    def test_disk_that_the_services_cannot_see_is_refused(self, upgraded):
        machine, _ = upgraded
        printed = machine.run("install -d -o rs3gw /home/disk; ! rs3gw disks add /home/disk")
        assert "cannot see /home/disk" in printed

    def test_data_and_secrets_are_the_nodes_alone(self, upgraded):
        machine, _ = upgraded
        assert not machine.run("find /var/lib/rs3gw -ignore_readdir_race ! -user rs3gw")
        assert not machine.run("find /etc/rs3gw -perm /007")


def test_first_page_leads_to_a_protected_and_watched_store(new_server):
    """The machine has no drives to format, so four file systems in memory stand in for step 1."""
    machine = new_server("four-drives", "10.0.0.11")
    _, _, setup, _, check = blocks_after("install.md", "## One machine")[:5]
    for number in range(1, 5):
        machine.run(f"mkdir /mnt/disk{number}; mount -t tmpfs -o size=1g none /mnt/disk{number}")

    key = key_in(machine.run(setup.replace("10.0.0.5", machine.address)))

    machine.variables |= dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), key, strict=True))
    machine.run(check.replace("10.0.0.5", machine.address))
    machine.wait_for("rs3gw protection | grep 'Every object is readable; 2 disks may fail'")


def test_service_without_its_database_logs_the_way_back(new_server):
    machine = new_server("lone", "10.0.0.10")
    for path in ("/mnt/a", "/mnt/b"):
        machine.run(f"mkdir -p {path}; mount -t tmpfs -o size=1g none {path}")
    key = key_in(
        machine.run(f"rs3gw setup --address {machine.address} --disks /mnt/a,/mnt/b --systemd")
    )
    machine.run(f"{s3_curl(*key)} -X PUT http://{machine.address}:9000/photos")
    upload(machine, key, "saved")
    machine.run("rs3gw protection set --disks 1 --yes --wait")
    machine.wait_for("ls /mnt/a/*/index/*.rs3gw-region /mnt/b/*/index/*.rs3gw-region")
    last_advice = (
        "journalctl -u rs3gw-web -S $(cat /root/lost-at) | grep -o 'rs3gw setup --recover.*'"
    )
    for lost in ("rs3gw.sqlite3*", "*"):
        machine.run(f"""
            systemctl stop rs3gw-web rs3gw-worker; rm -r /var/lib/rs3gw/{lost}
            date +@%s > /root/lost-at
            systemctl start rs3gw-web rs3gw-worker
        """)
        machine.wait_for(last_advice)
        machine.run(machine.run(last_advice).splitlines()[-1])
        machine.run("rs3gw confirm --yes")
        assert has_object(machine, key, "saved")
