"""The settings that the source code reads."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
READ_SETTING = re.compile(r'\benv[a-z]+\(\s*"(RS3GW_[A-Z0-9_]+)"')


def text_of(name):
    return (ROOT / name).read_text(encoding="utf-8")


def read_settings():
    return set(READ_SETTING.findall(text_of("rs3gw/settings.py")))
