"""Stand-ins for chat and paging services. Each shows only what its service would."""

import json

from tests.integration.alerts.receivers import Receiver


def plain_text(body):
    return json.loads(body)["text"]


def teams(body):
    [attachment] = json.loads(body)["attachments"]
    assert attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
    assert attachment["content"]["type"] == "AdaptiveCard"
    return "\n".join(block["text"] for block in attachment["content"]["body"])


def discord(body):
    assert len(text := json.loads(body)["content"]) <= 2000
    return text


def google_chat(body):
    assert set(json.loads(body)) <= {"text", "cardsV2", "thread"}
    return plain_text(body)


def pagerduty(body):
    event = json.loads(body)
    assert len(event["routing_key"]) == 32 and len(event["dedup_key"]) <= 255
    payload = event["payload"]
    assert payload["severity"] in ("critical", "error", "warning", "info")
    assert payload["source"] and len(payload["summary"]) <= 1024
    return payload["summary"]


def ntfy(body):
    assert len(body) <= 4096  # A longer message becomes an attachment.
    return body.decode()


def telegram(body):
    assert json.loads(body)["chat_id"] and len(plain_text(body)) <= 4096
    return plain_text(body)


# Host, path, what is shown of a message, and the answer.
STAND_INS = {
    "slack": ("hooks.slack.com", "/services/T1/B1/T0KEN", plain_text, (200, "ok")),
    "mattermost": ("chat.example.com", f"/hooks/{'a1' * 13}", plain_text, (200, "ok")),
    "teams": (
        "a.environment.api.powerplatform.com:443",
        "/powerautomate/automations/direct/workflows/1/triggers/manual/paths/invoke?sig=T0KEN",
        teams,
        (202, ""),
    ),
    "discord": ("discord.com", "/api/webhooks/1/T0KEN", discord, (204, "")),
    "google-chat": ("chat.googleapis.com", "/v1/spaces/A/messages?key=K", google_chat, (200, "{}")),
    "pagerduty": (
        "events.eu.pagerduty.com",
        f"/integration/{'k' * 32}/enqueue",
        pagerduty,
        (202, '{"status":"success"}'),
    ),
    "ntfy": ("ntfy.sh", "/disks?token=tk_1", ntfy, (200, '{"event":"message"}')),
    "telegram": (
        "api.telegram.org",
        "/bot1:T0KEN/sendMessage?chat_id=@ops",
        telegram,
        (200, '{"ok":true}'),
    ),
}


class Answering(Receiver):
    """Records a message, and gives the server's `answer`."""

    def do_POST(self):  # noqa: N802
        self.server.taken.append((self, self.rfile.read(int(self.headers["Content-Length"]))))
        status, text, *headers = self.server.answer
        self.send_response(status)
        for header in headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text.encode())
