"""Builds and parses the URLs of the pages about buckets and objects.

Bucket, key and version go in the query. In a path, browsers would resolve `..` in a key as a
directory; in a form's field, they would change its line ends.
"""

from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest
from django.urls import reverse

from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.core.name_checks import check_key
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket


def admin_url(page: str, **query: str | None) -> str:
    """Return the URL of an admin page; parameters that are None or "" are left out."""
    return reverse(f"admin:{page}", query={name: text for name, text in query.items() if text})


def requested_bucket(request: HttpRequest) -> Bucket:
    bucket = selectors.find_bucket(request.GET.get("bucket", ""))
    if bucket is None:
        raise Http404("There is no such bucket.")
    return bucket


def requested_key(request: HttpRequest) -> str:
    key = request.GET.get("key", "")
    try:
        check_key(key)
    except Rs3gwError as error:
        raise Http404(error.message) from None
    return key


def require_permission(request: HttpRequest, permission: str) -> None:
    """Refuse a user without a permission such as `storage.view_objectversion`."""
    if not request.user.has_perm(permission):
        raise PermissionDenied


def require_of_staff(request: HttpRequest, permission: str) -> None:
    """The same, for an action that policies decide for members, object by object."""
    if request.user.is_staff:
        require_permission(request, permission)
