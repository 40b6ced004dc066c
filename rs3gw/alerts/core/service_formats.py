"""Writes an alert as a chat or paging service wants it, and knows a service by its address."""

import hashlib
import html
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl, quote, urlsplit

from rs3gw.alerts.core.alert_message import detail_lines, headline

# The document itself. A channel without a format has this one.
JSON = "json"
PAGERDUTY = "pagerduty"
# Together they fit the smallest limit, Discord's 2,000 characters.
HEADLINE_BYTES_MAX = 500
DETAILS_BYTES_MAX = 900
_NTFY_PRIORITIES = {"critical": "5", "warning": "4"}
_PAGERDUTY_KEY = re.compile(r"/integration/(\w+)/enqueue")
Document = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Post:
    url: str
    body: bytes
    headers: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Service:
    """A receiver of alerts.

    Attributes:
        known_by: Matches host and path of its addresses.
        needs: Is found in every address that can work; `example` shows such an address.
    """

    title: str
    write: Callable[[str, Document], Post]
    known_by: str = ""
    needs: str = ""
    example: str = ""


def _json(url: str, document: Document) -> Post:
    return Post(url, json.dumps(document, ensure_ascii=False).encode())


def _cut(text: str, bytes_max: int) -> str:
    return text.encode()[:bytes_max].decode(errors="ignore")


def _title(document: Document) -> str:
    return _cut(headline(document), HEADLINE_BYTES_MAX)


def _details(document: Document) -> str:
    return _cut("\n".join(detail_lines(document)), DETAILS_BYTES_MAX)


def _text(document: Document) -> str:
    return "\n".join((_title(document), _details(document), document["page"]))


def _severity(document: Document) -> str:
    return "info" if document["kind"] in ("test", "resolved") else document["alert"]["severity"]


def _query(url: str) -> dict[str, str]:
    return dict(parse_qsl(urlsplit(url).query))


# Members of teams choose some of the names in an alert, so no text may mention a whole chat.
def _slack(url: str, document: Document) -> Post:
    return _json(url, {"text": html.escape(_text(document), quote=False)})


def _mattermost(url: str, document: Document) -> Post:
    return _json(url, {"text": re.sub("[@<]", "\\g<0>\u200b", _text(document))})


def _google_chat(url: str, document: Document) -> Post:
    return _json(url, {"text": _text(document).replace("<", "<\u200b")})


def _discord(url: str, document: Document) -> Post:
    # Without `wait`, Discord reports success before it has saved the message.
    if "wait" not in _query(url):
        url += "&wait=true" if "?" in url else "?wait=true"
    return _json(url, {"content": _text(document), "allowed_mentions": {"parse": []}})


def _teams(url: str, document: Document) -> Post:
    block = {"type": "TextBlock", "wrap": True}
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [
            {**block, "text": _title(document), "weight": "Bolder"},
            *({**block, "text": line} for line in _details(document).splitlines()),
        ],
        "actions": [{"type": "Action.OpenUrl", "title": "Open alerts", "url": document["page"]}],
    }
    kind = "application/vnd.microsoft.card.adaptive"
    attachment = {"contentType": kind, "contentUrl": None, "content": card}
    return _json(url, {"type": "message", "attachments": [attachment]})


def _pagerduty(url: str, document: Document) -> Post:
    alert, in_path = document["alert"], _PAGERDUTY_KEY.search(url)
    # Without the reporting node: another one may report the end.
    subject = (alert["rule"], alert["node"], alert["about"]) if alert else (document["id"],)
    event = {
        "routing_key": in_path[1] if in_path else _query(url).get("routing_key"),
        "event_action": "resolve" if document["kind"] == "resolved" else "trigger",
        "dedup_key": hashlib.sha256("\n".join((document["region"], *subject)).encode()).hexdigest(),
        "payload": {
            "summary": _title(document),
            "source": alert["node"] if alert and alert["node"] else document["region"],
            "severity": _severity(document),
            "timestamp": document["at"],
            "custom_details": alert or {},
        },
        "client": "rs3gw",
        "client_url": document["page"],
    }
    return _json(_PAGERDUTY_KEY.sub("/v2/enqueue", url), event)


def _ntfy(url: str, document: Document) -> Post:
    headers = {
        "Content-Type": "text/plain; charset=utf-8",
        "Priority": _NTFY_PRIORITIES.get(_severity(document), "3"),
        "Click": quote(document["page"], safe=":/%[]"),
    }
    if token := re.search(r"[?&]token=(\w+)$", url):
        url, headers["Authorization"] = url[: token.start()], f"Bearer {token[1]}"
    return Post(url, f"{_title(document)}\n{_details(document)}".encode(), headers)


def _telegram(url: str, document: Document) -> Post:
    return _json(url, {"chat_id": _query(url).get("chat_id"), "text": _text(document)})


SERVICES: Mapping[str, Service] = {
    JSON: Service("Signed JSON, for a program", _json),
    "slack": Service("Slack", _slack, r"hooks\.slack(-gov)?\.com/services/.+"),
    "mattermost": Service("Mattermost", _mattermost, r".+/hooks/[a-z0-9]{26}"),
    "teams": Service(
        "Microsoft Teams",
        _teams,
        r".+/workflows/[^/]+/triggers/manual/paths/invoke|[^/]+\.webhook\.office\.com/.+",
    ),
    "discord": Service(
        "Discord", _discord, r"(\w+\.)?discord(app)?\.com/api/(v\d+/)?webhooks/\d+/[^/]+"
    ),
    "google-chat": Service("Google Chat", _google_chat, r"chat\.googleapis\.com/.+"),
    PAGERDUTY: Service(
        "PagerDuty",
        _pagerduty,
        r"events\.(eu\.)?pagerduty\.com/(v2|integration/\w+)/enqueue",
        needs=rf"[?&]routing_key=\w|{_PAGERDUTY_KEY.pattern}",
        example="https://events.pagerduty.com/v2/enqueue?routing_key=INTEGRATION_KEY",
    ),
    "ntfy": Service(
        "ntfy", _ntfy, r"ntfy\..+", needs=r"//[^/]+/[\w-]", example="https://ntfy.sh/TOPIC"
    ),
    "telegram": Service(
        "Telegram",
        _telegram,
        r"api\.telegram\.org(/.*)?",
        needs=r"(?i:/sendMessage)\?(.*&)?chat_id=[^&]",
        example="https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
    ),
}


def format_of_address(url: str) -> str:
    parts = urlsplit(url)
    place = f"{parts.hostname}{parts.path.rstrip('/')}"
    return next((name for name, one in SERVICES.items() if re.fullmatch(one.known_by, place)), JSON)


def find_format(text: str) -> str | None:
    """Return the format with this name or title, however it is spelled."""
    for name, service in SERVICES.items():
        if _letters(text) in (_letters(name), _letters(service.title)):
            return name
    return None


def _letters(text: str) -> str:
    return re.sub("[^a-z]", "", text.lower())
