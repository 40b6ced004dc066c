"""Keeps the scripts of websites away from the admin and the REST API.

A site below the same registered domain as the admin is "same-site" for browsers, so they send the
admin's cookies with its requests.
"""

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse

from rs3gw.common.web import proxy_headers
from rs3gw.common.web.middleware import Respond
from rs3gw.s3.websites import site_hosts


def refuse_websites(get_response: Respond) -> Respond:
    def respond(request: HttpRequest) -> HttpResponse:
        # A proxy may have replaced a site's Host header with the node's address.
        client = proxy_headers.resolve_client(request.META, settings.RS3GW_TRUSTED_PROXIES)
        if any(map(site_hosts.is_site, (client.host, request.META.get("HTTP_ORIGIN", "")))):
            message = "Websites cannot use the admin or the API. Open the node's own address."
            return JsonResponse({"code": "AccessDenied", "message": message}, status=403)
        response = get_response(request)
        # Images and scripts are requested without an Origin.
        response["Cross-Origin-Resource-Policy"] = "same-origin"
        return response

    return respond
