"""The paths of this app, and those that every page of the admin links to."""

from django.contrib import admin
from django.urls import include, path

admin.autodiscover()

urlpatterns = [
    path("admin/account/", include("rs3gw.people.urls")),
    path("admin/", admin.site.urls),
    path("api/cluster/", include("cluster.api.urls")),
    path("api/", include("rs3gw.api.urls")),
    path("_cluster/", include("cluster.peer.urls")),
]
