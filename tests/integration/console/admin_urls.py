"""The URLs of all admin pages, for tests that walk through them."""

from django.contrib import admin
from django.urls import reverse

from rs3gw.common.web.pages import registered

# They answer a script, not a person.
FRAGMENTS = {"week"}

# The product registers pages and their search only at the first request.
admin.autodiscover()


def lists():
    return {
        model: reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")
        for model in admin.site._registry
    }


def without_arguments():
    """Return the URLs that name no row; some of them refuse a GET."""
    pages = [
        reverse(f"admin:{name}")
        for name, (route, _) in registered.items()
        if "<" not in route and name not in FRAGMENTS
    ]
    return [*pages, *(url + end for url in lists().values() for end in ("", "add/"))]
