"""URLs of the alerts API."""

from rs3gw.alerts.api import views
from rs3gw.common.rest.api_paths import api_path

urlpatterns = [
    api_path("alerts/", views.AlertsView.as_view(), "alerts"),
    api_path("alerts/preview/", views.PreviewView.as_view(), "alert-preview"),
    api_path("alerts/<str:name>/", views.RuleView.as_view(), "alert-rule"),
    api_path("alerts/<str:name>/mute/", views.MuteView.as_view(), "alert-mute"),
    api_path("mail-server/", views.MailServerView.as_view(), "mail-server"),
    api_path("alert-channels/", views.ChannelsView.as_view(), "alert-channels"),
    api_path("alert-channels/<str:name>/", views.ChannelView.as_view(), "alert-channel"),
    api_path(
        "alert-channels/<str:name>/test/", views.ChannelTestView.as_view(), "alert-channel-test"
    ),
]
