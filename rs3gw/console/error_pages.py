"""The 403 and 404 responses of the admin and the REST API."""

from django.contrib import admin
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render

from rs3gw.people.members import NotForMember, is_member
from rs3gw.people.services import role_of


def forbidden(request: HttpRequest, exception: Exception) -> HttpResponse:
    advice = f"Your role is {role_of(request.user) or 'none'}. An admin can change it under People."
    if is_member(request.user):
        advice = getattr(exception, "message", NotForMember.default_message)
    return _render_error_page(request, 403, "You may not do this", f"Nothing was changed. {advice}")


def not_found(request: HttpRequest, exception: Exception) -> HttpResponse:
    if not request.path.startswith("/admin/"):
        message = "There is nothing at this address. /api/docs/ lists the REST API."
        return JsonResponse({"code": "NotFound", "message": message}, status=404)
    advice = "The address is wrong, or the item was deleted. Use the search to find it by name."
    return _render_error_page(request, 404, "This page does not exist", advice)


def _render_error_page(request: HttpRequest, status: int, title: str, advice: str) -> HttpResponse:
    context = {**admin.site.each_context(request), "title": title, "advice": advice}
    return render(request, "console/error.html", context, status=status)
