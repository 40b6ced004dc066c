"""An empty variable counts as not set, and a node says so where that makes a difference."""

import pytest

from rs3gw.common.environment import env

NAME = "RS3GW_EXAMPLE"


@pytest.fixture(autouse=True)
def _no_other_settings(monkeypatch):
    monkeypatch.setattr(env, "_readings", {})


def read_mode():
    return env.envchoice(NAME, "async", {"async", "quorum"})


@pytest.mark.parametrize("variable", [NAME, f"{NAME}_FILE"])
@pytest.mark.parametrize(
    ("read", "default"),
    [
        (read_mode, "async"),
        (lambda: env.envstr(NAME, "us-east-1"), "us-east-1"),
        (lambda: env.envbool(NAME), False),
        (lambda: env.envint(NAME, 3, minimum=1, maximum=9), 3),
        (lambda: env.envduration(NAME, 2.5, minimum=1, maximum=9), 2.5),
    ],
)
def test_empty_variable_gets_the_default_and_a_warning(monkeypatch, variable, read, default):
    assert read() == default and not env.empty_variable_warnings()
    monkeypatch.setenv(variable, "")
    assert read() == default
    [warning] = env.empty_variable_warnings()
    assert warning.startswith(f"{NAME} is empty") and f"its value is {default}." in warning


@pytest.mark.parametrize(("text", "warnings"), [("\n", 1), ("quorum\n", 0)])
def test_file_gets_a_warning_only_if_it_is_empty(monkeypatch, tmp_path, text, warnings):
    (tmp_path / "mode").write_text(text)
    monkeypatch.setenv(NAME, "")
    monkeypatch.setenv(f"{NAME}_FILE", str(tmp_path / "mode"))
    read_mode()
    assert len(env.empty_variable_warnings()) == warnings


@pytest.mark.parametrize("read", [env.envstr, env.envlist, env.envsecret])
def test_setting_whose_default_is_empty_gets_no_warning(monkeypatch, read):
    monkeypatch.setenv(NAME, "")
    assert not read(NAME) and not env.empty_variable_warnings()
