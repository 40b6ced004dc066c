"""The page that lists and ends sessions of temporary credentials."""

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pages import page, respond
from rs3gw.s3.accounts import sessions
from rs3gw.s3.admin.addresses import address, demand
from rs3gw.s3.sts.history import list_sessions


@page("access/sessions/", "access-sessions")
def show_sessions(request: HttpRequest) -> HttpResponse:
    demand(request, "s3.view_accesskey")
    find = request.GET.get("find", "")
    if request.method == "POST":
        demand(request, "s3.change_accesskey")
        key_id, user = request.POST.get("access_key_id", ""), request.POST.get("user", "")
        try:
            sessions.end(access_key_id=key_id, user=user, author=request.user.get_username())
        except Rs3gwError as error:
            messages.error(request, error.message)
        else:
            ended = f"all sessions of {user}" if user else f"the session {key_id}"
            messages.success(request, f"Ended {ended}. Other nodes follow within seconds.")
        return HttpResponseRedirect(address("access-sessions", find=find))
    context = {
        "title": "Sessions",
        "find": find,
        "listed": list_sessions(find),
        "issuer": settings.RS3GW_OIDC_ISSUER,
        "account": settings.RS3GW_STS_ACCOUNT,
    }
    return respond(request, "s3/sessions.html", context)
