"""REST actions that pause, resume and cancel jobs."""

from collections.abc import Callable
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from replication.jobs import controls
from replication.log.api.viewsets import ReadOnlyViewSet


class ServiceActionViewSet(ReadOnlyViewSet):
    """A view set whose actions call a service with the row and its `author`."""

    def changed(self, change: Callable[..., object]) -> Response:
        row = self.get_object()
        change(row, author=str(self.request.user.get_username()))
        row.refresh_from_db()
        return Response(self.get_serializer(row).data)


class JobViewSet(ServiceActionViewSet):
    """The base of the routes for each kind of jobs."""

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def pause(self, request: Request, **kwargs: Any) -> Response:
        """Pause a job. It finishes what it is working on and keeps its position."""
        return self.changed(controls.pause)

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def resume(self, request: Request, **kwargs: Any) -> Response:
        """Resume a paused job from its position."""
        return self.changed(controls.resume)

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def cancel(self, request: Request, **kwargs: Any) -> Response:
        """Cancel a job. What it has done stays done."""
        return self.changed(controls.cancel)
