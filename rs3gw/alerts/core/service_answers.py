"""Reads a webhook's answer: whether its body reports a failure, and when to send again."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from rs3gw.alerts.core.service_formats import JSON, format_of_address

RETRY_AFTER_SECONDS_MAX = 6 * 3600.0
_TEAMS_FAILURE = re.compile(r"Webhook message delivery failed|Teams endpoint returned HTTP error")
_FAILURE_WORDS = re.compile(
    r"(?<!\bno )(?<!\b0 )(error|fail)|invalid|is required|not[ _]found|rate[ _]?limit|too many",
    re.IGNORECASE,
)
_LARK_PATH = "/open-apis/bot/"
_CHATS_WITHOUT_FORMAT = ("slack.com/", _LARK_PATH)


def reports_failure(body: str, *, url: str, format_name: str) -> bool:
    """Return whether an answer with a status of success says that the message was not taken.

    For somebody's own program the status decides, unless it passes on a chat's known error.
    """
    fields, is_text = _fields(body), not body.lstrip().startswith(("{", "["))
    # DingTalk and WeCom answer with `errcode`.
    has_code = "errmsg" in fields and fields.get("errcode", 0) not in (0, "0", 200)
    if has_code or (is_text and _TEAMS_FAILURE.search(body)):
        return True
    is_chat = any(part in url for part in _CHATS_WITHOUT_FORMAT)
    if format_name == format_of_address(url) == JSON and not is_chat:
        return False
    if is_text:
        return bool(_FAILURE_WORDS.search(body))
    return (
        any(fields.get(name) is False for name in ("ok", "success"))
        or any(fields.get(name) for name in ("error", "errors", "retry_after"))
        or bool(_FAILURE_WORDS.search(str(fields.get("status", ""))))
        or (_LARK_PATH in url and bool(fields.get("code")))
    )


def retry_after_seconds(header: str, body: str, now: float) -> float:
    """Return the wait that `Retry-After` asks for, or Discord's or Telegram's body; else 0."""
    waits = [0.0]
    for text in (header, *re.findall(r'"retry_after"\s*:\s*([0-9.]+)', body)):
        with suppress(ValueError):
            waits.append(float(text))
    with suppress(ValueError):
        date = datetime.strptime(header.strip(), "%a, %d %b %Y %H:%M:%S GMT").replace(tzinfo=UTC)
        waits.append(date.timestamp() - now)
    return min(max(waits), RETRY_AFTER_SECONDS_MAX)


def _fields(body: str) -> Mapping[str, Any]:
    try:
        found = json.loads(body)
    except ValueError, RecursionError:
        return {}
    return found if isinstance(found, dict) else {}
