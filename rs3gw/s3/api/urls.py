"""Paths of the API of users, access keys and objects, with and without a slash at the end."""

from django.urls import re_path
from rest_framework.routers import SimpleRouter

from rs3gw.s3.api import objects, policies, sessions, setting_routes, settings
from rs3gw.s3.api.access_check import AccessCheckView
from rs3gw.s3.api.access_keys import AccessKeyViewSet
from rs3gw.s3.api.finding import SpaceNextView, SpaceView
from rs3gw.s3.api.users import S3UserViewSet

router = SimpleRouter()
router.trailing_slash = "/?"
router.register("access-keys", AccessKeyViewSet, basename="access-key")
router.register("buckets", setting_routes.BucketSettingViews, basename="bucket")
router.register("s3-users", S3UserViewSet, basename="s3-user")
router.register("s3-groups", policies.S3GroupViewSet, basename="s3-group")
router.register("s3-policies", policies.S3PolicyViewSet, basename="s3-policy")
_BUCKET = r"^buckets/(?P<name>[^/]+)"
urlpatterns = [
    *router.urls,
    re_path(r"^access-check/?$", AccessCheckView.as_view()),
    re_path(r"^s3-sessions/?$", sessions.SessionsView.as_view()),
    re_path(r"^s3-sessions/end/?$", sessions.EndSessionsView.as_view()),
    re_path(rf"{_BUCKET}/empty/?$", objects.EmptyView.as_view()),
    re_path(rf"{_BUCKET}/history/?$", setting_routes.BucketHistoryView.as_view()),
    re_path(rf"{_BUCKET}/move/?$", objects.MoveView.as_view()),
    re_path(rf"{_BUCKET}/delete-objects/?$", objects.DeleteView.as_view()),
    re_path(rf"{_BUCKET}/restore/?$", objects.RestoreBucketView.as_view()),
    re_path(rf"{_BUCKET}/settings/?$", settings.SettingsView.as_view()),
    re_path(rf"{_BUCKET}/settings/(?P<setting>[^/]+)/?$", settings.SettingView.as_view()),
    re_path(rf"{_BUCKET}/lifecycle/preview/?$", settings.LifecyclePreviewView.as_view()),
    re_path(rf"{_BUCKET}/lifecycle/run/?$", settings.LifecycleRunView.as_view()),
    re_path(rf"{_BUCKET}/space/?$", SpaceView.as_view()),
    re_path(rf"{_BUCKET}/space/next/?$", SpaceNextView.as_view()),
    re_path(rf"{_BUCKET}/versions/?$", objects.VersionsView.as_view()),
    re_path(rf"{_BUCKET}/object/?$", objects.ObjectView.as_view()),
    re_path(rf"{_BUCKET}/object/content/?$", objects.ContentView.as_view()),
    re_path(rf"{_BUCKET}/object/content/zip/?$", objects.ZipView.as_view()),
    re_path(rf"{_BUCKET}/object/restore/?$", objects.RestoreView.as_view()),
    re_path(rf"{_BUCKET}/object/tags/?$", objects.TagsView.as_view()),
    re_path(rf"{_BUCKET}/presign/?$", objects.PresignView.as_view()),
]
