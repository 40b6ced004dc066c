import click
import pytest

from rs3gw.command_line import commands, invocation, routing

NODE = {"RS3GW_URL": "https://node:9000"}
ON_NODE = {**NODE, "RS3GW_DATA_DIR": "data"}


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("--url https://node:9000 trace photos a.jpg", True),
        ("trace photos a.jpg", True),
        ("completion bash", True),
        ("--json status", True),
        ("alerts --test channels", True),
        ("backup status", True),
        ("cluster_secret status", True),
        ("serve", False),
        ("migrate", False),
        ("backup create file", False),
        ("backup -v 0 create file", False),
        ("cluster_secret take", False),
        ("create_user -- --url", False),
    ],
)
def test_command_uses_the_api_unless_it_needs_the_machine(line, expected):
    assert routing.uses_api(line.split()) is expected


@pytest.mark.parametrize(
    ("line", "environment", "expected"),
    [
        ("trace photos a.jpg", {}, "this node"),
        ("trace photos a.jpg", ON_NODE, "https://node:9000"),
        ("leave", ON_NODE, "this node"),
        ("join_token list", ON_NODE, "this node"),
        ("leave", NODE, "https://node:9000"),
        ("leave --url https://other:9000", ON_NODE, "https://other:9000"),
        ("leave --token secret", ON_NODE, invocation.SPECIFY_NODE),
    ],
)
def test_only_some_commands_prefer_their_own_node_to_the_variable(
    line, environment, expected, monkeypatch, tmp_path, capsys
):
    def name_the_node(url, **_):
        raise click.ClickException(url)

    monkeypatch.setattr(routing, "HOME", tmp_path)
    monkeypatch.setattr(invocation, "Client", name_the_node)
    monkeypatch.setattr("os.environ", {"RS3GW_TOKEN": "secret", **environment})
    with pytest.raises(SystemExit):
        commands.run(line.split(), lambda _: name_the_node("this node"))
    assert capsys.readouterr().err.endswith(f"Error: {expected}\n")
