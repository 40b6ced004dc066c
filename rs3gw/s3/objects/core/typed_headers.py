"""The forms of the headers that people can correct, and what to tell them about other text."""

CHARS_MAX = 255
_TOKEN = r"[A-Za-z0-9!#$&^_.+-]+"  # noqa: S105
_VALUE = rf'(?:{_TOKEN}|"[ !#-~]*")'
_WITH_SECONDS = "(?:max-age|s-maxage|stale-while-revalidate|stale-if-error)"
_DIRECTIVE = rf"(?:{_WITH_SECONDS}=[0-9]+|(?!{_WITH_SECONDS})[a-z][a-z-]*(?:={_VALUE})?)"

CONTENT_TYPE = rf"\A{_TOKEN}/{_TOKEN}(?: *; *{_TOKEN}={_VALUE})*\Z"
CONTENT_TYPE_HINT = "Write a content type such as image/png or text/html; charset=utf-8."
CACHE_CONTROL = rf"\A{_DIRECTIVE}(?: *, *{_DIRECTIVE})*\Z"
CACHE_CONTROL_HINT = "Write caching as no-cache, or in seconds as max-age=3600."
