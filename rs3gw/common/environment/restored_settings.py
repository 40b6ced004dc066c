"""The region's settings that a restore has left in the data directory; read at every start."""

import json
from collections.abc import Mapping
from pathlib import Path

from rs3gw.common.errors import SettingError
from rs3gw.common.private_file import write_durably

FILE_NAME = "restored-settings.json"


def load(data_dir: Path) -> dict[str, str]:
    """Raises `SettingError` if the file exists and cannot be read."""
    path = data_dir / FILE_NAME
    try:
        return {name: str(value) for name, value in dict(json.loads(path.read_bytes())).items()}
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, TypeError) as error:
        why = f"{path} cannot be read: {error}"
        raise SettingError("RS3GW_DATA_DIR", str(data_dir), why) from None


def save(data_dir: Path, values: Mapping[str, str]) -> None:
    write_durably(data_dir / FILE_NAME, json.dumps(dict(values)))
