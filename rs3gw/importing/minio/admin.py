"""The page for a migration from MinIO: export, dry run, import, finish."""

import base64
import json
from typing import Any

from django import forms
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from rest_framework.fields import empty

from cluster.region_pages import VALUE_PARAMETER, NodeValues, is_for_one_node, with_node_values
from replication.models import CopyJob, CopyKind
from rs3gw.common import pasted_text
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import PastedKeyField, RateField
from rs3gw.common.web.pages import page, respond
from rs3gw.importing.drives import takeover_status
from rs3gw.importing.drives.takeover_status import Stage
from rs3gw.importing.minio import key_buttons, services, takeover_page
from rs3gw.importing.minio.import_request import FIELDS, ImportRequest
from rs3gw.people.core.roles import ADMIN_ONLY

PURPOSE = "minio-order"
ARCHIVES = ("bucket_export", "iam_export")
# Both archives come back in a hidden field, within the size limit of requests.
ARCHIVE_BYTES_MAX = 2**20


def _text_field(
    name: str, kind: type[forms.CharField] = forms.CharField, **options: Any
) -> forms.CharField:
    """Return a field with the limit, default and help text that it has in the REST API."""
    rest = FIELDS[name]
    initial = None if rest.default is empty else rest.default
    options.setdefault("help_text", rest.help_text or "")
    return kind(max_length=rest.max_length, initial=initial, **options)


class ImportForm(forms.Form):
    endpoint = _text_field(
        "endpoint",
        label="MinIO's address",
        widget=forms.TextInput({"placeholder": "https://minio-1.example.com:9000"}),
    )
    access_key = _text_field("access_key", PastedKeyField, label="Root user", help_text="")
    secret_key = _text_field(
        "secret_key",
        PastedKeyField,
        label="Root password",
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )
    bucket_export = forms.FileField(help_text="ALIAS-bucket-metadata.zip")
    iam_export = forms.FileField(
        label="IAM export",
        required=False,
        help_text="ALIAS-iam-info.zip; without it, no users are imported.",
    )
    with_root_key = forms.BooleanField(label=FIELDS["with_root_key"].help_text, required=False)
    name = _text_field("name")
    # Django takes fields out of the class, so this does not hide `Form.prefix`.
    prefix = _text_field("prefix", required=False)  # type: ignore[assignment]
    signing_region = _text_field("signing_region", label="MinIO's region")
    bytes_per_second = RateField(label="Speed limit for each bucket", required=False)

    def __init__(self, request: HttpRequest) -> None:
        """Take password and files from the request, or else from the form's previous submission."""
        super().__init__(request.POST or None, request.FILES or None, label_suffix="")
        try:
            sealed = request.POST.get("kept", "")
            self.kept = json.loads(secretbox.unseal_from_cluster(sealed, purpose=PURPOSE))
        except Rs3gwError, ValueError:
            self.kept = {}
        for name in self.kept:
            self.fields[name].required = False

    def clean_endpoint(self) -> str:
        return pasted_text.unwrap(self.cleaned_data["endpoint"])

    def clean(self) -> dict[str, Any]:
        given = self.cleaned_data
        if given.get("secret_key"):
            self.kept["secret_key"] = given["secret_key"]
        for name in filter(given.get, ARCHIVES):
            if given[name].size > ARCHIVE_BYTES_MAX:
                self.add_error(
                    name, "Import files over 1 MiB with `rs3gw imports start-minio` on a node."
                )
            else:
                self.kept[name] = base64.b64encode(given[name].read()).decode()
        archives = {name: base64.b64decode(self.kept.get(name, "")) for name in ARCHIVES}
        limit = int(given.get("bytes_per_second") or 0)
        return {**given, **self.kept, **archives, "bytes_per_second": limit}

    def sealed(self) -> str:
        if not self.kept:
            return ""
        return secretbox.seal_for_cluster(json.dumps(self.kept).encode(), purpose=PURPOSE)


def _own_takeover_headline(request: HttpRequest) -> str:
    """Return the headline of this node's takeover of MinIO's drives, or "" if it has none."""
    takeover = takeover_status.current()
    return takeover.headline if takeover else ""


@page("move-from-minio/", "minio")
def migration_page(request: HttpRequest) -> HttpResponse:
    """Show the takeover of MinIO's drives on one node, or else the form of an import over S3."""
    is_shown = is_for_one_node(request) and VALUE_PARAMETER not in request.GET
    takeover = takeover_status.current() if is_shown else None
    # After MinIO's files are removed, the node can move another MinIO over S3.
    wants_form = "over-s3" in request.GET and takeover and takeover.stage is Stage.REMOVED
    if takeover and not wants_form:
        return takeover_page.show(request, takeover)
    return _import_page(request)


@with_node_values(str, _own_takeover_headline)
def _import_page(request: HttpRequest, nodes: NodeValues[str]) -> HttpResponse:
    """Show and process the form of an import over S3; `nodes` has each node's takeover headline."""
    may_import = request.user.has_perm(ADMIN_ONLY)
    if request.method == "POST" and not may_import:
        raise PermissionDenied
    form, report = ImportForm(request), None
    if form.is_valid():
        spec = ImportRequest(**form.cleaned_data, author=request.user.get_username())
        try:
            report = services.run_import(spec, is_dry_run="import" not in request.POST)
        except Rs3gwError as error:
            form.add_error(None, error.message)
    jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT).order_by("bucket")
    context = {
        "title": "Move from MinIO",
        "nodes": nodes,
        "form": form,
        "may_import": may_import,
        "report": report,
        "misfits": report and [item for item in report.items if item.notes],
        "jobs": takeover_page.with_advice(jobs),
        **key_buttons.page_context(request),
    }
    return respond(request, "minio/move.html", context, live=("imports",) if jobs else ())
