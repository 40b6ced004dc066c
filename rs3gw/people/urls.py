"""URLs below /admin/account/: second factors and single sign-on, handled by allauth."""

from allauth.account.views import account_inactive, reauthenticate
from allauth.socialaccount import providers
from allauth.socialaccount import views as socialaccount
from django.urls import include, path
from django.views.generic import RedirectView

from rs3gw.people.sso_redirect import redirect_to_sso

providers.registry.load()

urlpatterns = [
    path("login/", RedirectView.as_view(pattern_name="admin:login"), name="account_login"),
    path("logout/", RedirectView.as_view(pattern_name="admin:index"), name="account_logout"),
    path("inactive/", account_inactive, name="account_inactive"),
    path("reauthenticate/", reauthenticate, name="account_reauthenticate"),
    path("2fa/", include("allauth.mfa.urls")),
    path("cancelled/", socialaccount.login_cancelled, name="socialaccount_login_cancelled"),
    path("error/", socialaccount.login_error, name="socialaccount_login_error"),
    path("signup/", socialaccount.signup, name="socialaccount_signup"),
    path("<str:provider_id>/login/", redirect_to_sso),
    path("", include("allauth.socialaccount.providers.openid_connect.urls")),
]
