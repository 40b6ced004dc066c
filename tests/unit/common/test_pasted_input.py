"""Addresses and tokens as people type and paste them."""

import base64
import io
import re

import pytest

from cluster.core import token_states
from replication.core.region import node_address_problem
from replication.regions.core.pairing_tokens import BadToken, PairingToken
from rs3gw.alerts.channel_checks import check_webhook, split_recipients
from rs3gw.command_line.client import Client
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.json_text import NotJson, read_json
from rs3gw.common.web.form_fields import PastedKeyField
from rs3gw.config.yaml_text import read_yaml
from rs3gw.setup import questions
from rs3gw.setup.core.choices import Address, SetupError, Token, parse_setting
from tests.helpers.command_lines import Terminal

PAIRING = PairingToken(invite_id="1", secret="s" * 40, region="east", endpoint="localhost:9001")
SECRET = "a--b" * 10
JOIN = f"rs3gw-join.{'0' * 12}.{SECRET}.{base64.b64encode(b'east localhost:19001 ').decode()}"
PASTES = (
    *('"{}{}"', "`{}{}`", "```\n{}{}\n```", "„{}{}“", "<{}{}>", "\ufeff{}\u200b{}\xa0", "{}{}."),
    *("{}\r\n  {}", "> {}\n> {}", "{} {}", "{}\\\n{}", "$ sudo rs3gw setup {}{} --systemd"),
)


@pytest.mark.parametrize("paste", PASTES)
def test_pasted_token_is_read(paste):
    join, pair = (paste.format(one[:40], one[40:]) for one in (JOIN, PAIRING.to_text()))
    assert [Token.parse(one).text for one in (join, pair)] == [JOIN, PAIRING.to_text()]
    assert token_states.parse_token(join)[1] == SECRET
    assert PairingToken.from_text(pair) == PAIRING


def test_token_may_be_broken_at_any_place():
    for at in range(len(JOIN)):
        assert Token.parse(f"{JOIN[:at]}\n{JOIN[at:]}").text == JOIN


def test_token_of_several_lines_is_read_from_a_file_and_a_terminal(monkeypatch):
    text = f"{JOIN[:40]}\n{JOIN[40:]}\n"
    for stdin in (Terminal(text), io.TextIOWrapper(io.BytesIO(text.encode("utf-16")), "utf-8")):
        monkeypatch.setattr("sys.stdin", stdin)
        assert Token.parse(questions.read_pasted()).text == JOIN


def test_wrong_token_is_named():
    with pytest.raises(SetupError, match="not a whole token"):
        Token.parse(JOIN[:-8])
    with pytest.raises(BadToken, match="adds a node"):
        PairingToken.from_text(JOIN)
    with pytest.raises(token_states.BadToken, match="connects two regions"):
        token_states.parse_token(PAIRING.to_text())


def test_unambiguous_address_is_read():
    for text in ("127.0.0.5:9010", " http://127.0.0.5:9010/", "`127.0.0.5\uff1a9010`"):
        assert Address.parse(text) == Address("127.0.0.5", 9010)
    assert Address.parse("::1") == Address("[::1]")
    assert Address.parse("S3.Example.com") == Address("s3.example.com")


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("9010", "only a port"),
        ("127.0.0.5.9000", "Write 127.0.0.5:9000"),
        ("localhost.9000", "Write localhost:9000"),
        *(
            (text, "four numbers")
            for text in ("127.0.0.256", "127.0.0", "127.0.0.010", "127.o.0.1")
        ),
        *((text, "four numbers") for text in ("127.0.0.x", "127.0.X.X:9000", "127.0.0.xxx")),
        *((text, "four numbers") for text in ("127.0.0.1o", "l27.0.0.1", "x.x.x.x", "127.0.0.1.")),
        *((f"127.0.0.5{sign}9000", "Did you mean 127.0.0.5:9000?") for sign in "-_"),
        ("s3.example.com-443", "Did you mean s3.example.com:443?"),
        *((f"{host}-9000", f"{host}:9000?") for host in ("localhost", "a.example.net", "a.lan")),
        *((text, "four numbers") for text in ("127.0.0.nn", "127.0.0.yyy", "127.0.0.ip")),
        *((text, "like 127.0.0.5.") for text in ("http//127.0.0.5", "http:/127.0.0.5")),
        ("127.0.0.5/8", "like 127.0.0.5."),
        ("127.0.0.5:90000", "1 to 65535"),
        ("::1:9000", "[::1]:9000"),
        *((text, "not an address") for text in ("a..b", "[1:2]", "a b", "")),
    ],
)
def test_mistake_in_an_address_is_named(text, cause):
    with pytest.raises(SetupError, match=re.escape(cause)):
        Address.parse(text)


@pytest.mark.parametrize(
    "host",
    [
        "127.0.0.5.example.com",
        "127-0-0-5",
        "node-9000",
        "minio.1",
        "minio.net-01",
        "1.2.3.test",
        "1.s3.dc1",
    ],
)
def test_host_name_with_numbers_is_accepted(host):
    assert Address.parse(host) == Address(host)


def client(url):
    return Client(url, token="", ca_file="", timeout_seconds=1)


def test_other_addresses_get_the_same_sentence():
    assert "four numbers" in node_address_problem("127.0.0.256:9001")
    for check in (
        client,
        lambda url: check_webhook(url, SECRET),
        lambda url: parse_setting(f"RS3GW_BIND_ADDR={url}"),
        lambda url: parse_setting(f"RS3GW_PUBLIC_URL={url}"),
        lambda url: parse_setting(f"RS3GW_BODY_STORE_ENDPOINT={url}"),
    ):
        with pytest.raises(Rs3gwError, match="four numbers"):
            check("http://127.0.0.256:9001")


def test_address_of_an_admin_page_stands_for_its_node():
    assert client("http://admin/admin/alerts/").url == "http://admin"


def test_recipients_are_read_as_mail_programs_write_them():
    text = 'a@example.com, "Ops, Night" <b@example.com>; mailto:c@example.com'
    assert split_recipients(text) == [f"{name}@example.com" for name in "abc"]


@pytest.mark.parametrize(
    "paste",
    [
        *('"{}"', "„{}“", "```\n{}\n```", "\u200b{} ", "Backup key: {}", "'Backup key: {}'"),
        *("Backup key\n{}", "Access key ID {}", '"SecretAccessKey": "{}",'),
        *("export AWS_SECRET_ACCESS_KEY='{}'", "aws_access_key_id = {}"),
        *("Backup key = {}", "Backup key : {}", "Backup key - {}", "Passphrase: {}"),
        *("MINIO_ROOT_USER={}", "MINIO_ROOT_PASSWORD: {}", "RootUser: {}", "RootPass: {}"),
    ],
)
def test_key_is_read_without_its_quotes_and_label(paste):
    assert PastedKeyField().clean(paste.format(SECRET)) == SECRET


@pytest.mark.parametrize(
    "key", ["secret=1", "monkey:1", "'tis a key", "a+b/Key=", "ends>", "password=1"]
)
def test_key_keeps_its_own_punctuation(key):
    assert PastedKeyField().clean(key) == key


@pytest.mark.parametrize("read", [read_json, read_yaml])
def test_code_fence_around_a_document_is_named(read):
    with pytest.raises((NotJson, Rs3gwError), match="line 1, column 1: remove the backticks"):
        read("```json\n{}\n```")


def test_key_after_a_label_keeps_its_first_sign():
    assert PastedKeyField().clean("Backup key -abc") == "-abc"
