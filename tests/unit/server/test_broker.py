"""Which program the embedded broker is."""

from pathlib import Path

from rs3gw.common.environment.broker_url import PIPES, broker_url, redis_program


def _program(folder: Path, name: str) -> str:
    program = folder / name
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    return str(program)


def test_valkey_is_preferred_to_redis(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    redis = _program(tmp_path, "redis-server")
    assert redis_program() == redis
    valkey = _program(tmp_path, "valkey-server")
    assert redis_program() == valkey


def test_broker_falls_back_to_pipes_without_valkey_or_redis(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert broker_url(tmp_path) == PIPES
    _program(tmp_path, "redis-server")
    assert broker_url(tmp_path).startswith("redis+socket://")
