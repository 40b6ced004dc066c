"""Prints what a starting node tells its operator, as plain text or as lines of the JSON log.

These lines bypass `logging`, for three reasons. They must appear at any log level. Some are printed
before the settings are read. And a new node prints its first admin's password, which must not leave
the machine, whereas `logging` may export its records to an OpenTelemetry collector.

For a JSON log, the module also routes Python's own warnings and crash reports into `logging`, so
that no plain text gets between the JSON lines.
"""

import json
import logging
import sys
import threading
from types import TracebackType

from rs3gw.common import clock
from rs3gw.common.environment import env, env_file
from rs3gw.common.errors import SettingError

FORMAT_SETTING = "RS3GW_LOG_FORMAT"
logger = logging.getLogger("rs3gw")


def formatted(text: str) -> str:
    """Return a text as a line of the JSON log, or unchanged if the node's log is plain text."""
    if not _is_json():
        return text
    now_utc = clock.from_ms(int(clock.now() * 1000))
    # `%f` gives microseconds, and cutting three digits off leaves milliseconds.
    time = now_utc.strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3] + "Z"
    line = {"time": time, "level": "info", "logger": logger.name, "message": text}
    return json.dumps(line, separators=(",", ":"))


def note(text: str) -> None:
    """Print a text on standard error, as a line of the JSON log or with the prefix "rs3gw: "."""
    line = formatted(text) if _is_json() else f"rs3gw: {text}"
    sys.stderr.write(f"{line}\n")


def log_what_python_prints() -> None:
    """Send Python's warnings and uncaught exceptions to the log, if the log is JSON."""
    if not _is_json():
        return
    logging.captureWarnings(capture=True)
    sys.excepthook = _log_crash
    threading.excepthook = _log_crash_of_thread


def _log_crash(
    kind: type[BaseException], error: BaseException, traceback: TracebackType | None
) -> None:
    """Log the exception that ends this process."""
    logger.critical("the process has crashed", exc_info=(kind, error, traceback))


def _log_crash_of_thread(crash: threading.ExceptHookArgs) -> None:
    """Log the exception that ends a thread. Like Python, ignore a call of `sys.exit`."""
    if crash.exc_type is not SystemExit:
        name = crash.thread.name if crash.thread else ""
        logger.error("the thread %r has crashed", name, exc_info=crash.exc_value)


def _is_json() -> bool:
    """Return whether the log is JSON, without causing the settings to be read."""
    # Imported late, because commands import this module before they know that they need Django.
    from django.conf import settings

    if settings.configured:
        return bool(settings.RS3GW_LOG_FORMAT == "json")
    # Django has not read the settings yet, so look the value up in the environment.
    try:
        value = env.raw_value(FORMAT_SETTING)
        if not value:
            # Look in the settings file, if the environment names one.
            settings_file = env.raw_value(env_file.VARIABLE)
            if settings_file:
                value = env_file.read(settings_file).get(FORMAT_SETTING)
    except SettingError:
        # The settings file or a variable cannot be used. That error is reported later, when the
        # settings are read.
        return False
    return (value or "").strip().lower() == "json"
