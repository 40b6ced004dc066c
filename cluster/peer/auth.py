"""Verifies signed requests on the cluster port.

The scope "cluster" is for members of this region. Other packages register the secrets of others,
such as "pair:<region>".
"""

import contextlib
import functools
import logging
from collections.abc import Callable, Collection, Sequence
from http import HTTPStatus
from typing import Literal, cast

from django.conf import settings
from django.http import HttpRequest, HttpResponse, HttpResponseBase, JsonResponse

from cluster import (
    certificate_proofs,
    certificates,
    conf,
    node_affinity,
    request_signing,
    selectors,
)
from cluster.core import announced_levels, certificate_names, instance_headers
from cluster.core.diagnoses import SignatureFault
from cluster.core.node import Lifecycle
from cluster.core.removed_nodes import Removal
from cluster.core.tls_policy import TlsMode
from cluster.errors import NodeLeaves
from cluster.peer import instance_door, plain_requests, relaying
from cluster.request_signing import BadSignature, NonceCache, PeerRequest, body_sha256
from cluster.services import hooks, shutting_out
from rs3gw.common import clock, identity, node_confirmation, shared_state
from rs3gw.common.errors import Rs3gwError, SignatureError
from rs3gw.common.logs import request_ids

logger = logging.getLogger(__name__)
BODY_BYTES_MAX = 32 * 2**20
OTHER_CLUSTER_LOG_SECONDS = 60.0
REREAD_SECONDS = 0.1
SCOPE_CLUSTER = "cluster"
# The server stores the client's certificate under this key; {} means that it sent none.
PEER_CERTIFICATE = "rs3gw.peer_certificate"
# Set for a request that came as a frame, and so takes none of the port's threads.
IS_STREAM = "rs3gw.is_stream"
UNCONFIRMED = (
    "The node at this address was restored or copied, and accepts nothing until it is confirmed: "
    "run `rs3gw confirm` there."
)
EMPTY_SHA256 = body_sha256(b"")

PeerView = Callable[..., HttpResponseBase]
# The views that members may call, each without the checks that a stream has already made.
views_for_frames: dict[PeerView, PeerView] = {}
_resolvers: dict[str, Callable[[str], Sequence[str]]] = {}
assert not shared_state.has_supervisor(), "import this module before the web processes are forked"
_nonces = NonceCache()
# Django's `request.headers` would convert every header of a request.
_WSGI_KEYS = {
    name: "HTTP_" + name.upper().replace("-", "_")
    for name in (
        *request_signing.HEADERS,
        *request_signing.WRITER_HEADERS,
        instance_headers.HEADER,
        instance_headers.WANTED_HEADER,
    )
}
_SCOPE_KEY = _WSGI_KEYS[request_signing.HEADER_SCOPE]
_LEVEL_KEY = "HTTP_" + announced_levels.HEADER.upper().replace("-", "_")
_LEVEL_HEADERS = tuple(announced_levels.own_headers().items())
_other_cluster_logged_at = float("-inf")


class SignedRequest(HttpRequest):
    """A request as `signed` passes it on: with its verified sender and body."""

    peer: PeerRequest
    peer_body: bytes


class WrongCluster(SignatureError):
    """The sender belongs to another cluster."""

    code = "WrongCluster"
    default_message = (
        "This node and the sender belong to different clusters: the cluster secret or the region "
        "differs. One of the two has a wrong seed node."
    )


class SecretReplaced(SignatureError):
    """The sender was down while the members changed to another secret."""

    code = "SecretReplaced"
    default_message = (
        "The sender signs with a cluster secret that was replaced. Run `rs3gw cluster-secret "
        "export` on a member, and give its output to `rs3gw cluster-secret take` on the sender. A "
        "new node joins with a token."
    )


class WrongCertificate(SignatureError):
    """The signature and the certificate of a request name different nodes."""

    code = "WrongCertificate"


class ReleaseTooOld(Rs3gwError):
    """The sender must be upgraded before this node takes its changes."""

    code = "ReleaseTooOld"
    retryable = True

    def __init__(self, node_id: str, level: int) -> None:
        found = announced_levels.describe_too_old(level)
        super().__init__(f"{node_id} {found}. {announced_levels.upgrade_advice(f'on {node_id}')}")


class BodyTooLarge(Rs3gwError):
    """A peer sent more than this node accepts in one request."""

    code = "EntityTooLarge"
    default_message = f"A request body may have at most {BODY_BYTES_MAX} bytes."


def register_scope_secret(prefix: str, resolver: Callable[[str], Sequence[str]]) -> None:
    """Accept requests of the scopes `<prefix>:<name>`.

    `resolver` returns the secrets that `<name>` may sign with; none if it is unknown.
    """
    _resolvers[prefix] = resolver


def signed(
    *,
    body: Literal["hash", "stream"] = "hash",
    scopes: Collection[str] = (SCOPE_CLUSTER,),
    needs_confirmation: bool = True,
) -> Callable[[PeerView], PeerView]:
    """Let a view answer only signed requests.

    Most views use `cluster.peer.serving` instead. This one gets a `SignedRequest`. With
    `body="stream"` it reads the body itself, and must check or name it by its hash.
    `scopes` are "cluster" and registered prefixes. A retryable error of the view is answered 503.
    So is any request to an unconfirmed node, which is meant for the original.
    """

    def decorate(view: PeerView) -> PeerView:
        @functools.wraps(view)
        def wrapper(request: HttpRequest, *args: object, **kwargs: object) -> HttpResponseBase:
            try:
                plain_requests.require_tls(request, request.META.get(_SCOPE_KEY, ""))
                peer = _verify(request, scopes)
                _require_certificate(request, peer)
                if needs_confirmation and not node_confirmation.is_confirmed():
                    return error_response(503, node_confirmation.NodeUnconfirmed(UNCONFIRMED))
                removal = _sender_removal_record(peer)
                if removal is not None:
                    hooks.meet_removed_node(removal)
                    return _removed_response(removal)
                _require_open_secret(request, peer)
                content = _read_body(request, peer, is_stream=body == "stream")
                _use_nonce(peer)
            except (SignatureError, BodyTooLarge, plain_requests.TlsRequired) as error:
                return _refusal_of_replaced_instance(request) or _refusal(error)
            request_ids.resume(request.META.get(request_ids.ENVIRON_KEY, ""))
            verified = cast("SignedRequest", request)
            verified.peer, verified.peer_body = peer, content
            try:
                _require_level(verified)
                instance_door.check(request, peer)
                respond = functools.partial(view, verified, *args, **kwargs)
                response = _respond_at_receiver(verified, respond)
            except Rs3gwError as error:
                if not error.retryable:
                    raise
                response = error_response(503, error)
            return _with_own_headers(response, peer)

        if body == "hash" and SCOPE_CLUSTER in scopes:
            views_for_frames[wrapper] = view
        return wrapper

    return decorate


def _with_own_headers(response: HttpResponseBase, peer: PeerRequest) -> HttpResponseBase:
    for name, value in _LEVEL_HEADERS:
        response.headers[name] = value
    if instance_door.region_of(peer.scope):
        response.headers[instance_headers.HEADER] = instance_door.own_instance()
    return response


def _signer_with_former_key(request: HttpRequest) -> tuple[PeerRequest, str] | None:
    """Recognise a paired region's earlier instance by its key, which opens nothing any more."""
    region = instance_door.region_of(request.META.get(_SCOPE_KEY, ""))
    for key in instance_door.former_keys(region) if region else ():
        with contextlib.suppress(SignatureError):
            peer = _verify_with_secret(request, key)
            return None if key in _resolvers["pair"](region) else (peer, key)
    return None


def _refusal_of_replaced_instance(request: HttpRequest) -> JsonResponse | None:
    signer = _signer_with_former_key(request) if node_confirmation.is_confirmed() else None
    error = instance_door.refusal_of_former_key(request, *signer) if signer else None
    return error_response(503, error) if error else None


def secret_of(request: SignedRequest) -> str:
    """Return the secret with which a member has signed; "" if it has just ended."""
    return next((one for one in conf.keys.accepted() if _is_signed_with(request, one)), "")


def is_still_allowed(request: SignedRequest, secret: str) -> bool:
    """Return whether the member that opened a stream with this request could still do so."""
    peer = request.peer
    if not node_confirmation.is_confirmed() or _sender_removal_record(peer) is not None:
        return False
    try:
        plain_requests.require_tls(request, peer.scope)
    except plain_requests.TlsRequired:
        return False
    accepted = conf.keys.accepted()
    closed = shutting_out.secrets_closed_to(peer.node_id) if len(accepted) > 1 else ()
    return secret in accepted and secret not in closed


def _require_level(request: SignedRequest) -> None:
    """Raise `ReleaseTooOld` if the sender of a request runs a release that is too old.

    A node that is in the membership table may still send requests that update the membership.
    """
    level = announced_levels.parse(request.META.get(_LEVEL_KEY, ""))
    if not announced_levels.is_too_old(level):
        return
    node_id = request.peer.node_id
    if announced_levels.is_refused(level, request.path) or node_id not in selectors.snapshot().rows:
        raise ReleaseTooOld(node_id, level)


def _refusal(error: Rs3gwError) -> JsonResponse:
    if isinstance(error, plain_requests.TlsRequired):
        return error_response(403, error)
    return error_response(413 if isinstance(error, BodyTooLarge) else 401, error)


#: Answers an HMAC, by the secret that signed the request, of its nonce and the SHA-256 of the
#: server's certificate (`plain` without TLS). It is the first request to a certificate that no
#: authority has checked.
#: Request: GET tls/proof
#: By: all who can sign
def prove_certificate(request: HttpRequest) -> HttpResponse:
    """Prove this connection's certificate with the secret that signed the request.

    Removed and replaced senders get it too, so that they can trust the refusal that follows.
    """
    scope, scopes = request.META.get(_SCOPE_KEY, ""), (SCOPE_CLUSTER, *_resolvers)
    try:
        plain_requests.require_tls(request, scope)
        if signer := _signer_with_former_key(request):
            peer, known = signer[0], [signer[1]]
        else:
            peer = _verify(request, scopes)
            known = [*_secrets_for_scope(scope, scopes), *conf.keys.ended]
    except (SignatureError, plain_requests.TlsRequired) as error:
        return _refusal(error)
    fingerprint = request.META.get(certificate_proofs.OWN_FINGERPRINT, certificate_proofs.PLAIN)
    for secret in known:
        if _is_signed_with(request, secret):
            return HttpResponse(certificate_proofs.proof(secret, peer.nonce, fingerprint))
    return _refusal(SecretReplaced())


def require_open_to_regions() -> None:
    if selectors.snapshot().is_closed_by_leave:
        raise NodeLeaves(selectors.write_refusal_reason())


def _respond_at_receiver(
    request: SignedRequest, respond: Callable[[], HttpResponseBase]
) -> HttpResponseBase:
    """Respond here, unless another region has begun its transfers with another member."""
    if request.peer.scope == conf.cluster_id() or not request.path.startswith(node_affinity.PATHS):
        return respond()
    node = relaying.other_receiver(request, request.peer_body)
    if node is None:
        require_open_to_regions()
        response = respond()
        # What was stored after the leave's last hand-over must be sent to another member.
        require_open_to_regions()
    else:
        is_stream = request.peer.body_sha256 == request_signing.UNSIGNED_BODY
        content = None if is_stream else request.peer_body
        response = relaying.relay(request, node, _signature_headers(request), content)
    response.headers[node_affinity.HEADER] = (node or identity.load()).node_id
    return response


def _signature_headers(request: HttpRequest) -> dict[str, str]:
    meta = request.META
    return {name: meta[key] for name, key in _WSGI_KEYS.items() if key in meta}


def error_response(status: int, error: Rs3gwError) -> JsonResponse:
    facts = {"facts": error.facts} if isinstance(error, BadSignature) else {}
    return JsonResponse({"code": error.code, "message": error.message, **facts}, status=status)


def _sender_removal_record(peer: PeerRequest) -> Removal | None:
    """Return the sender's removal record; None if it was not removed."""
    if peer.scope != conf.cluster_id() or not conf.is_enabled():
        return None
    snapshot = selectors.snapshot()
    if peer.actor:
        return snapshot.removals.find(peer.node_id, peer.actor)
    # A sender that names no writer id counts as the one that its node was removed under.
    row = snapshot.rows.get(peer.node_id)
    has_left = row is not None and row.state == Lifecycle.LEFT
    return snapshot.removals.find(peer.node_id, row.actor) if row is not None and has_left else None


def _removed_response(removal: Removal) -> JsonResponse:
    message = (
        f"{removal.node_id} was removed from the cluster by {removal.removed_by} (epoch "
        f"{removal.epoch}); run `rs3gw join` on that node to make it a member again."
    )
    answer = {"code": "removed", "message": message, "removal": removal.to_json()}
    return JsonResponse(answer, status=HTTPStatus.MISDIRECTED_REQUEST)


def _verify(request: HttpRequest, scopes: Collection[str]) -> PeerRequest:
    """Return the verified request. During a rotation, one of several secrets may have signed it."""
    try:
        return _verify_with_any_secret(request, scopes)
    except SignatureError:
        if request.META.get(_SCOPE_KEY) != conf.cluster_id():
            raise
    # Another process of this node may have stored a new secret a moment ago.
    if clock.monotonic() - selectors.snapshot().read_at >= REREAD_SECONDS:
        selectors.read_fresh_snapshot()
    try:
        return _verify_with_any_secret(request, scopes)
    except SignatureError:
        ended = next((one for one in conf.keys.ended if _is_signed_with(request, one)), None)
        if ended is None:
            raise
    # A removed node must still learn that it was removed, or it would go on taking writes.
    peer = _verify_with_secret(request, ended)
    if not peer.actor or _sender_removal_record(peer) is None:
        raise SecretReplaced
    return peer


def _require_open_secret(request: HttpRequest, peer: PeerRequest) -> None:
    """Keep a removed node from joining again while the members replace the secret that it has."""
    if peer.scope != conf.cluster_id() or len(conf.keys.accepted()) == 1:
        return
    if any(_is_signed_with(request, one) for one in shutting_out.secrets_closed_to(peer.node_id)):
        raise SecretReplaced


def _is_signed_with(request: HttpRequest, secret: str) -> bool:
    try:
        _verify_with_secret(request, secret)
    except SignatureError:
        return False
    return True


def _verify_with_any_secret(request: HttpRequest, scopes: Collection[str]) -> PeerRequest:
    first, *others = _secrets_for_scope(request.META.get(_SCOPE_KEY, ""), scopes) or [""]
    for secret in others:
        with contextlib.suppress(SignatureError):
            return _verify_with_secret(request, secret)
    return _verify_with_secret(request, first)


def _require_certificate(request: HttpRequest, peer: PeerRequest) -> None:
    """Raise `WrongCertificate` if a member's TLS certificate names another node.

    Nodes of other regions, and new ones, have no certificate of this region's authority.
    """
    if peer.scope != conf.cluster_id():
        return
    certificate = request.META.get(PEER_CERTIFICATE)
    if not certificate and certificates.tls_mode() is not TlsMode.REQUIRE:
        return
    certified_id = certificate_names.certified_node_id(certificate, str(settings.RS3GW_REGION))
    if certified_id != peer.node_id:
        presented = (
            f"the certificate of {certified_id}" if certified_id else "no certificate of a node"
        )
        raise WrongCertificate(
            f"{peer.node_id} signed a request over a connection with {presented}. Give the node "
            f"its own certificate: rs3gw cluster-ca issue {peer.node_id}"
        )


def _verify_with_secret(request: HttpRequest, secret: str) -> PeerRequest:
    meta = request.META
    return request_signing.verify(
        method=request.method or "",
        target=meta.get("RAW_URI") or request.get_full_path(),
        headers=_signature_headers(request),
        secret=secret,
        now=clock.now(),
    )


def _secrets_for_scope(scope: str, scopes: Collection[str]) -> Sequence[str]:
    if scope == conf.cluster_id():
        selectors.snapshot()  # This lets the process know which secrets have ended.
        return conf.keys.accepted() if SCOPE_CLUSTER in scopes else []
    prefix, colon, name = scope.partition(":")
    if scope and not colon:
        raise _wrong_cluster_error()
    resolver = _resolvers.get(prefix) if prefix in scopes else None
    return resolver(name) if resolver is not None and name else []


def _wrong_cluster_error() -> WrongCluster:
    """Return the refusal, and log it at most once a minute."""
    global _other_cluster_logged_at
    error, now = WrongCluster(), clock.monotonic()
    if now - _other_cluster_logged_at > OTHER_CLUSTER_LOG_SECONDS:
        _other_cluster_logged_at = now
        logger.warning("refused a request from a node of another cluster: %s", error.message)
    return error


def _read_body(request: HttpRequest, peer: PeerRequest, *, is_stream: bool) -> bytes:
    if is_stream:
        is_empty_get = request.method == "GET" and peer.body_sha256 == EMPTY_SHA256
        if peer.body_sha256 != request_signing.UNSIGNED_BODY and not is_empty_get:
            raise SignatureError("The signature must not cover the body.")
        return b""
    content = request.read(BODY_BYTES_MAX + 1)
    if len(content) > BODY_BYTES_MAX:
        raise BodyTooLarge
    if body_sha256(content) != peer.body_sha256:
        raise BadSignature("The body does not match the signature.", SignatureFault.CHANGED)
    return content


def _use_nonce(peer: PeerRequest) -> None:
    if not _nonces.use(f"{peer.node_id}/{peer.nonce}"):
        raise SignatureError("This request was already received.")
