"""Implements Django sessions and messages that work on every node of a region (a cluster).

This module is Django's `SESSION_ENGINE`. Behind a load balancer each request of a browser may reach
another node, and every node has its own database. So a session's data travel in its cookie, sealed
(encrypted and authenticated) with a key that all nodes have. Showing a page writes nothing.

Who is logged in is never taken from those data. The cookie names a *login record*, which is stored
on the server (`login_records`), and holds a random secret that must match the record. A logout ends
the record, and so makes the cookie worthless on every node. The record is replicated to all nodes
if possible. Otherwise it is *local*, and only the node that created it accepts the login.

Django and the login library keep the user's primary key in the session's data, but that key differs
from node to node. So `session_contents.without_person` removes such references before the data are
sealed, and `with_person` fills them in for the user of the login record.

A login is *complete* once it no longer waits for a second factor.
"""

import base64
import json
import secrets
import zlib
from dataclasses import asdict, dataclass, replace
from http import HTTPStatus
from typing import Any

from django.conf import settings
from django.contrib.auth import middleware as auth_middleware
from django.contrib.auth.models import AnonymousUser, User
from django.contrib.messages.storage.cookie import CookieStorage
from django.contrib.messages.storage.fallback import FallbackStorage
from django.contrib.messages.storage.session import SessionStorage
from django.contrib.sessions import middleware
from django.contrib.sessions.backends.base import SessionBase
from django.core import signing
from django.http import HttpRequest, HttpResponse
from django.utils.functional import SimpleLazyObject

from rs3gw.common import identity
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError
from rs3gw.people import login_records, session_contents
from rs3gw.people.login_records import LoginRecord

# Separates the key that seals sessions from other keys that are derived from the same secret.
PURPOSE = "browser-session"
LOGOUT_PATH = "/admin/logout/"
# The greatest length of the session cookie, and of the message cookie. Both cookies and the other
# headers must fit into the 4 KiB that nginx allows for the headers of a response.
COOKIE_CHARS_MAX = 1400


@dataclass(frozen=True, slots=True)
class _Cookie:
    """The decrypted contents of a browser's session cookie.

    Attributes:
        data: The session's data. None if they were too large, and are in the login record instead.
        record_name: The name of the login record; empty if nobody is logged in.
        secret: The random secret that proves that this browser owns the login record.
        node_id: The node that created the login; empty without a login or without a cluster.
    """

    data: dict[str, Any] | None = None
    record_name: str = ""
    secret: str = ""
    node_id: str = ""

    def sealed(self) -> str:
        """Return the encrypted text of the cookie."""
        # Without its Base64 padding, the text needs no quotes in a header.
        return secretbox.seal_for_cluster(_pack(asdict(self)), purpose=PURPOSE).rstrip("=")


@dataclass(frozen=True, slots=True)
class _Login:
    """A login that this node has verified: the user, and the record of the login."""

    user: User
    record: LoginRecord


class SessionStore(SessionBase):
    """A Django session whose session key is the whole encrypted text of its cookie.

    A cookie whose login this node cannot verify counts as no login. It stays in the browser,
    because the next node may know the login.

    Attributes:
        is_for_region: Whether a new login record is replicated to the other nodes.
            `SessionMiddleware` turns this on just before Django saves the session at the end of a
            request. A `save` before that, or without that middleware, creates a local record.
        other_node_id: If the cookie's login record is local to another node, the ID of that node;
            otherwise "". The login page tells the user about that node.
    """

    def __init__(self, session_key: str | None = None) -> None:
        super().__init__()
        # The sealed text of the cookie; None if there is no cookie.
        self._cookie_text = session_key or None
        # The opened cookie and its login. Both are filled in only for a verified or a new login.
        self._cookie = _Cookie()
        self._login: _Login | None = None
        # The name of the login record in the cookie, if this node does not have that record.
        self._unknown_record_name = ""
        self.is_for_region = False
        self.other_node_id = ""

    @property
    def session_key(self) -> str | None:
        return self._cookie_text

    def is_empty(self) -> bool:
        """Return whether the session has neither a cookie nor data."""
        return self._cookie_text is None and not self.keys()

    def person(self) -> User | AnonymousUser:
        """Return the user of a complete login, if that user is active; else `AnonymousUser`."""
        login = self._loaded_login()
        if login and login.record["is_complete"] and login.user.is_active:
            return login.user
        return AnonymousUser()

    def _loaded_login(self) -> _Login | None:
        """Load the session if necessary, and return its verified login, or None."""
        # Django calls `load` at the first access to the data.
        self.keys()
        return self._login

    def load(self) -> dict[str, Any]:
        """Decrypt the cookie, verify its login, and return the session's data.

        The result is empty if the cookie names a login that has ended or is unknown on this node.
        A missing or damaged cookie gives a session without a login, and raises no error.
        """
        cookie = _open(self._cookie_text or "")
        if not cookie.record_name:
            return session_contents.with_person(cookie.data or {}, None, is_complete=False)
        record = login_records.read(cookie.record_name)
        # `holder_of` returns the record's user, or None if this node does not know that user, the
        # secret is wrong, or the password has changed.
        user = login_records.holder_of(record, cookie.secret) if record else None
        if record is None or user is None:
            # The request is anonymous. A missing record may have ended, be local to another node,
            # or not be replicated here yet. Keep what the login page and `log_out` need to know.
            is_local_record = not login_records.is_in_region(cookie.record_name)
            if is_local_record and cookie.node_id != identity.load().node_id:
                self.other_node_id = cookie.node_id
            if record is None:
                self._unknown_record_name = cookie.record_name
            return {}
        self._cookie, self._login = cookie, _Login(user, record)
        data = _read_overflow(record, cookie.secret) if cookie.data is None else cookie.data
        return session_contents.with_person(data, user, is_complete=record["is_complete"])

    def save(self, must_create: bool = False) -> None:  # noqa: FBT001, FBT002
        """Encode the session's data into a new cookie text, and keep the login record in step.

        If the data name another user than before, or the second factor has just been completed,
        the old login record is ended and a new one is created.
        """
        data = dict(self.items())
        user, is_complete = session_contents.person_in(data)
        login = self._login
        is_same_login = (
            login is not None and login.user == user and login.record["is_complete"] == is_complete
        )
        if not is_same_login:
            self.delete()
            if user is not None:
                self._begin_login(user, is_complete=is_complete)
        self._cookie_text = self._seal_within_limit(session_contents.without_person(data))

    def _begin_login(self, user: User, *, is_complete: bool) -> None:
        """Create a login record with a new random secret, and make the cookie refer to it."""
        secret = secrets.token_urlsafe(32)
        record = login_records.new_record(user, secret, is_complete=is_complete)
        name = login_records.create(record, for_region=self.is_for_region)
        node_id = identity.load().node_id if settings.RS3GW_CLUSTER_ENABLED else ""
        self._cookie = _Cookie(record_name=name, secret=secret, node_id=node_id)
        self._login = _Login(user, record)

    def _seal_within_limit(self, data: dict[str, Any]) -> str:
        """Return the cookie's text for these data, shortened to `COOKIE_CHARS_MAX` if possible.

        The data can hold several unfinished attempts at single sign-on, of which the oldest are
        dropped first. If the data are still too large and somebody is logged in, they are moved
        into the field `overflow` of the login record. Without a login there is no such record, and
        the text is returned although it is too long.
        """
        cookie = replace(self._cookie, data=data)
        # `cookie` refers to `data`, so it shrinks when an attempt is dropped from `data`.
        while len(cookie.sealed()) > COOKIE_CHARS_MAX:
            if not session_contents.drop_oldest_sign_on(data):
                break
        if len(cookie.sealed()) <= COOKIE_CHARS_MAX or self._login is None:
            return cookie.sealed()
        overflow = secretbox.seal_with(cookie.secret, _pack(data), purpose=PURPOSE)
        login_records.update(cookie.record_name, {**self._login.record, "overflow": overflow})
        return replace(cookie, data=None).sealed()

    def delete(self, session_key: str | None = None) -> None:
        """End the login on every node, but keep the session's data.

        This ends only a login that this node has verified, unlike `log_out`.
        """
        if self._loaded_login() is not None:
            login_records.end(self._cookie.record_name)
        self._cookie_text, self._cookie, self._login = None, _Cookie(), None
        self.modified = True

    def flush(self) -> None:
        """End the login, and remove the session's data."""
        self.delete()
        self.clear()

    def log_out(self) -> None:
        """End the browser's login, even if its record has not been replicated to this node yet."""
        # `flush` also loads the session, which sets `_unknown_record_name`.
        self.flush()
        if self._unknown_record_name:
            login_records.end(self._unknown_record_name)

    def cycle_key(self) -> None:
        """End the current login record, so that the next `save` makes a new record and secret."""
        self.delete()

    def create(self) -> None:
        """Begin a session without a login. Nothing is stored until `save` is called."""
        self.delete()

    def exists(self, session_key: str) -> bool:
        """Return False, because there is no table of session keys in which a key could collide."""
        return False

    @classmethod
    def clear_expired(cls) -> None:
        """Do nothing, because expired records are removed or reused when somebody logs in."""


def _pack(value: object) -> bytes:
    """Serialize a value as compressed JSON."""
    return zlib.compress(json.dumps(value, separators=(",", ":")).encode())


def _open(text: str) -> _Cookie:
    """Decrypt a cookie. Return an empty `_Cookie` if it is damaged or from another region."""
    try:
        # "==" restores the Base64 padding that `_Cookie.sealed` has removed.
        packed = secretbox.unseal_from_cluster(f"{text}==", purpose=PURPOSE)
        return _Cookie(**json.loads(zlib.decompress(packed)))
    except SealError:
        return _Cookie()


def login_secret(cookie_text: str | None) -> str:
    """Return the secret of the login that a session cookie claims, unverified; "" without one."""
    return _open(cookie_text or "").secret


def _read_overflow(record: LoginRecord, secret: str) -> dict[str, Any]:
    """Decrypt the session data that were too large for the cookie and are in the login record."""
    if not record["overflow"]:
        # The update of the record that added the data has not reached this node yet.
        return {}
    packed = secretbox.unseal_with(secret, record["overflow"], purpose=PURPOSE)
    return dict(json.loads(zlib.decompress(packed)))


class SessionMiddleware(middleware.SessionMiddleware):
    """Django's session middleware, which here also replicates a new login to the whole region."""

    def process_response(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        """Mark the session for replication, complete a logout, and let Django save the session."""
        session = getattr(request, "session", None)
        if isinstance(session, SessionStore):
            session.is_for_region = True
            # If this node does not know the login, Django's admin answers a logout with a redirect
            # and ends nothing. The login may be valid on other nodes, so it is ended here.
            is_logout = request.method == "POST" and request.path == LOGOUT_PATH
            if is_logout and response.status_code == HTTPStatus.FOUND:
                session.log_out()
        return super().process_response(request, response)


class AuthenticationMiddleware(auth_middleware.AuthenticationMiddleware):
    """Sets `request.user` to the user that the session has loaded, which saves a second query."""

    def process_request(self, request: HttpRequest) -> None:
        assert isinstance(request.session, SessionStore)
        request.user = SimpleLazyObject(request.session.person)  # type: ignore[assignment]


class _MessageCookie(CookieStorage):
    """Django's cookie for messages, with a name and a signing key that all nodes share."""

    max_cookie_size = COOKIE_CHARS_MAX

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.cookie_name = settings.MESSAGE_COOKIE_NAME
        # The first of the cluster's keys is the current one.
        key = base64.b64encode(next(secretbox.keys_for_cluster("messages")))
        self.signer = signing.Signer(key=key, fallback_keys=[], salt=self.key_salt)


class MessageStorage(FallbackStorage):
    """Stores Django's messages in a cookie, and in the session if they do not fit there."""

    storage_classes = (_MessageCookie, SessionStorage)
