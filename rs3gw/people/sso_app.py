"""allauth's app for single sign-on, without its providers at startup."""

from importlib import import_module

from allauth.socialaccount import apps


class SingleSignOnConfig(apps.SocialAccountConfig):  # type: ignore[misc]
    """`rs3gw.people.urls` loads the providers: they import `requests`, which takes 5 MiB."""

    def ready(self) -> None:
        import_module("allauth.socialaccount.checks")
