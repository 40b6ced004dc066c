"""Finds the handler of a bucket setting: the class `Handler` in the module `<name>_setting`."""

from importlib import import_module

from replication.core.setting_table import SETTINGS
from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler, SettingHandler

ALL: dict[str, SettingHandler] = {
    name: import_module(f"{__package__}.{name}_setting").Handler(setting)
    for name, setting in SETTINGS.items()
}
# The settings that the admin, the REST API and the configuration file offer.
EDITABLE = {name: handler for name, handler in ALL.items() if handler.form is not None}


def get_handler(name: str) -> SettingHandler:
    return ALL[name]


def get_json_handler(name: str) -> JsonSettingHandler:
    handler = ALL[name]
    assert isinstance(handler, JsonSettingHandler), f"{name} is an S3 document"
    return handler
