"""The OpenAPI description, and the page that shows it."""

from django.contrib.admin.views.decorators import staff_member_required
from drf_spectacular.views import SpectacularAPIView, SpectacularSwaggerSplitView
from rest_framework.permissions import AllowAny, IsAdminUser


class SchemaView(SpectacularAPIView):
    """The OpenAPI description of this API."""

    permission_classes = (IsAdminUser,)


class DocsView(SpectacularSwaggerSplitView):
    """The description as a page; it redirects to the login page, as people expect."""

    permission_classes = (AllowAny,)
    # Its own template has a style element, which our policy forbids.
    template_name = "console/api_docs.html"


docs = staff_member_required(DocsView.as_view(url_name="api-schema"), login_url="admin:login")
