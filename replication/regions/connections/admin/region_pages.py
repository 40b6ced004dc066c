"""Serves the admin pages of the destinations that buckets can be copied to.

A `ReplicationRegion` is either another rs3gw region or the S3 endpoint of any provider. Two rs3gw
regions are paired by a key that both have, and can then share settings such as users. The pages
list, add, change, test and remove such regions. Regions are replicated settings, so every change
goes through `region_writes` and never saves the model directly.
"""

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html
from django.utils.http import urlencode
from django.utils.safestring import SafeString
from django.views.decorators.http import require_POST

from replication.core.region import node_address_problem
from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig, RegionKind, ReplicationRegion
from replication.regions.agreed import mirror_terms
from replication.regions.connections import region_writes
from replication.regions.connections.admin.connect_page import VERDICTS
from replication.regions.connections.connecting import (
    failed_checks,
    overall_verdict,
    run_region_test,
)
from replication.regions.connections.region_writes import PAIRING_KEY_BYTES, new_pairing_key
from replication.regions.core.node_addresses import AddressState
from replication.regions.core.region_checks import Verdict
from replication.regions.core.shares import (
    HOMED,
    MEANINGS,
    SHARED_SCOPE,
    OfferStatus,
    Share,
    check_shares,
)
from replication.regions.grants.admin import grants_table
from replication.regions.openings.admin import incoming_context
from replication.regions.sending import address_file
from replication.regions.sharing import share_agreements
from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_status import Cause
from rs3gw.common.web.admin import ServiceModelAdmin, badge, secret_page, table, truncated_cell
from rs3gw.common.web.form_fields import PastedKeyField
from rs3gw.storage.models import EndpointCapabilities

ADDRESS_BADGES = {
    AddressState.IN_USE: ("In use", "ok"),
    AddressState.SILENT: ("Does not answer", "warn"),
    AddressState.NOT_REACHED: ("Not reached, not used", "info"),
    AddressState.BEHIND_ENDPOINT: ("Behind the endpoints", "info"),
    AddressState.LEFT: ("Its node has left", "info"),
}
COMMON_FIELDS = ["name", "label", "kind", "endpoints", "priority", "is_enabled"]
PAIRING_FIELDS = ["pairing_key", "has_same_accounts"]
S3_FIELDS = ["access_key", "secret_key", "signing_region", "addressing", "creates_buckets"]
# A change of one of these fields starts a new connection test.
CONNECTION_FIELDS = {"endpoints", "pairing_key", *S3_FIELDS}
GRANTS = ("Teams that may replicate to it through S3", {"fields": ["grants"]})
OFFER_STATUS_BADGES = {
    OfferStatus.IN_EFFECT: ("In effect", "ok"),
    OfferStatus.NAME_TAKEN: ("Name taken", "warn"),
    OfferStatus.LEADS_HERE: ("Applies elsewhere", "off"),
    OfferStatus.NO_REGION: ("Region not known", "warn"),
    OfferStatus.OTHER_REGION: ("Another region", "warn"),
    OfferStatus.CANNOT_WORK: ("Cannot work here", "warn"),
}


def _add_rule_url(region: ReplicationRegion) -> str:
    """Return the address of the form for a new replication rule that leads to this region."""
    url = reverse("admin:replication_bucketreplicationconfig_add")
    return f"{url}?{urlencode({'region': region.name})}"


class EndpointsField(forms.CharField):
    """A text area for a list of addresses, with one address on each line."""

    widget = forms.Textarea(attrs={"rows": 4, "spellcheck": "false"})

    def prepare_value(self, value: Any) -> Any:
        return "\n".join(value) if isinstance(value, list) else value

    def has_changed(self, initial: Any, data: Any) -> bool:
        return super().has_changed(self.prepare_value(initial), data)

    def clean(self, value: Any) -> Any:
        return str(super().clean(value)).split()


class RegionForm(forms.ModelForm):  # type: ignore[type-arg]
    endpoints = EndpointsField(
        help_text=(
            "One per line. For another rs3gw region, enter the cluster addresses of its nodes, "
            "such as http://10.0.0.5:9001. For an S3 endpoint, enter its URL, such as "
            "https://s3.example.com."
        )
    )
    pairing_key = PastedKeyField(
        required=False,
        min_length=PAIRING_KEY_BYTES,
        max_length=512,
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
        help_text=(
            "The secret that both regions share. For a new region, leave it empty to generate a "
            "key, or paste the key that the other region shows. When you edit a region, leave it "
            "empty to keep the current key."
        ),
    )

    # Not a check box: a form that leaves it out must not turn it off.
    has_same_accounts = forms.TypedChoiceField(
        label="Teams with the same name",
        required=False,
        choices=[(True, "are the same teams"), (False, "are different teams")],
        coerce=lambda text: text == "True",
        empty_value=None,
        help_text=(
            "The same: a team there may copy into new buckets here, and into the buckets of "
            "its name. Different: that region may write only to buckets that are opened to it, "
            "and to the copies that it has already made."
        ),
    )

    access_key = PastedKeyField(
        required=False,
        max_length=128,
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
        help_text="Leave both keys empty to keep the stored keys.",
    )
    secret_key = PastedKeyField(
        required=False,
        max_length=512,
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
    )
    shares = forms.MultipleChoiceField(
        required=False,
        choices=[(share.value, f"{share.capitalize()}: {MEANINGS[share]}") for share in Share],
        widget=forms.CheckboxSelectMultiple,
        label="This region shares",
        help_text=(
            "A setting is shared as long as both regions select it; when sharing ends, each "
            "keeps a copy. Connections to other rs3gw regions cannot be shared, because a "
            "pairing key belongs to two regions."
        ),
    )

    class Meta:
        model = ReplicationRegion
        fields = [*COMMON_FIELDS, *PAIRING_FIELDS, *S3_FIELDS, "shares"]

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        for name in ("kind", "addressing"):
            if name in self.fields:
                self.fields[name].required = False
        if "shares" in self.fields and self.instance.pk:
            self.initial["shares"] = share_agreements.sharing_status(self.instance.name).shares

    def clean_shares(self) -> list[str]:
        """Check that the chosen settings include those that they depend on."""
        shares: list[str] = self.cleaned_data["shares"]
        try:
            check_shares(shares)
        except ValueError as error:
            raise forms.ValidationError(str(error)) from None
        return shares

    def clean(self) -> dict[str, Any]:
        """Check that a region of nodes has addresses of nodes; the service checks URLs of S3."""
        cleaned: dict[str, Any] = super().clean() or self.cleaned_data
        kind = cleaned.get("kind") or self.instance.kind
        for line in cleaned.get("endpoints", []):
            if kind != RegionKind.S3 and (problem := node_address_problem(line)):
                self.add_error("endpoints", problem)
        return cleaned


@admin.register(ReplicationRegion)
class ReplicationRegionAdmin(ServiceModelAdmin):
    nouns = ("region", "regions")
    list_title = "regions"
    form = RegionForm
    delete_confirmation_template = "replication/remove_region.html"
    list_display = ["name", "label", "kind", "status", "tested", "addresses", "priority"]
    list_filter = ["is_enabled", "kind"]
    list_select_related = ["last_test"]
    search_fields = ["name", "label"]
    search_help_text = "Search by name or label"

    def get_list_display(self, request: HttpRequest) -> list[Any]:
        columns = list(super().get_list_display(request))
        may_add = request.user.has_perm("replication.add_bucketreplicationconfig")
        return [*columns, "add_rule"] if may_add else columns

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        """Find each region's worst rule."""
        page = super().get_changelist_instance(request)
        worst = {
            rule.region: (rule, one) for rule, one in reversed(rule_statuses.of_enabled_rules())
        }
        for region in page.result_list:
            region.worst_rule = worst.get(region.name)
        return page

    @admin.display(description="Rules")
    def add_rule(self, region: ReplicationRegion) -> SafeString:
        return format_html('<a href="{}">Add a rule</a>', _add_rule_url(region))

    @admin.display(description="State", ordering="is_enabled")
    def status(self, region: ReplicationRegion) -> SafeString:
        if not region.sealed_pairing_key and not region.sealed_credentials:
            return badge("Incomplete: no pairing key yet", "warn")
        if not region.is_enabled:
            return badge("Paused", "info")
        chip, why = badge("Enabled", "off"), rule_statuses.silence_of(region.name)
        rule, worst = getattr(region, "worst_rule", None) or (None, None)
        if why:
            chip = badge("No answer", "bad")
        elif rule and worst:
            chip = badge("Copying" if worst.cause is Cause.COPYING else worst.label, worst.tone)
            why = "" if worst.is_finished else f"Rule {rule.name}. {worst.reason}"
        home = f" shared by {region.home}" if region.home else ""
        return format_html("{}{}{}", chip, home, truncated_cell(why) if why else "")

    @admin.display(description="Endpoints")
    def addresses(self, region: ReplicationRegion) -> SafeString | str:
        return truncated_cell(", ".join(address_file.addresses_of(region).usable()))

    @admin.display(description="Seen from this node")
    def known_addresses(self, region: ReplicationRegion) -> SafeString:
        """Return a table of the region's node addresses, each with its state as seen from here."""
        rows = [
            (
                f"{one.address} (learnt)" if one.is_learnt else one.address,
                badge(*ADDRESS_BADGES[one.state]),
            )
            for one in address_file.addresses_of(region).describe()
        ]
        return table(["Address", "State"], rows, "None yet.")

    @admin.display(description="Last test")
    def tested(self, region: ReplicationRegion) -> SafeString | str:
        """Return the verdict and the time of the last connection test."""
        test = getattr(region, "last_test", None)
        if test is None:
            return "not tested from this node"
        moment = f"{test.tested_at:%Y-%m-%d %H:%M} UTC"
        verdict = overall_verdict(test)
        # A test says nothing about the time since.
        label, tone = ("Passed", "off") if verdict is Verdict.OK else VERDICTS[verdict]
        return format_html("{} {}", badge(label, tone), moment)

    @admin.display(description="Limits of the endpoint")
    def limits(self, region: ReplicationRegion) -> SafeString:
        """Return a table of the features that an S3 endpoint was found to lack."""
        stored = EndpointCapabilities.objects.filter(endpoint__in=region.endpoints)
        rows = [
            (row.endpoint, sentence, f"{row.found_at:%Y-%m-%d %H:%M} UTC")
            for row in stored.order_by("endpoint")
            for sentence in row.capabilities().limits()
        ]
        nothing = "None known. The connection test finds out what the endpoint can do."
        return table(["Endpoint", "How replication adapts", "Found out"], rows, nothing)

    @admin.display(description="What was found")
    def checks(self, region: ReplicationRegion) -> SafeString:
        """Return a table of the steps of the last connection test."""
        test = getattr(region, "last_test", None)
        rows = [
            (
                badge(*VERDICTS[Verdict(check["verdict"])]),
                check["title"],
                truncated_cell(check["found"], 400),
                truncated_cell(f"{check['meaning']} {check['advice']}".strip(), 400),
            )
            for check in (test.checks if test else [])
        ]
        return table(["Outcome", "What was tried", "Found", "What it means"], rows, "Nothing yet.")

    @admin.display(description="The other region shares")
    def their_shares(self, region: ReplicationRegion) -> str:
        return ", ".join(share_agreements.sharing_status(region.name).their_shares) or "nothing yet"

    @admin.display(description="Received from that region")
    def received(self, region: ReplicationRegion) -> SafeString:
        """Return a table of the settings that the other region shares, and their effect here."""
        rows = [
            (
                HOMED[each.offer.share].capitalize(),
                each.offer.name,
                badge(*OFFER_STATUS_BADGES[each.standing]),
                truncated_cell(each.reason, 400),
            )
            for each in share_agreements.sharing_status(region.name).received
        ]
        return table(["What", "Name", "Here", "Why, and what to do"], rows, "Nothing.")

    @admin.display(description="Grants")
    def grants(self, region: ReplicationRegion) -> SafeString:
        return grants_table("region", region.name)

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        shown = ["limits", "tested", "checks", "their_shares", "received", "grants"]
        return [*shown, "known_addresses", *(["name", "kind", "home"] if obj else [])]

    def get_fieldsets(self, request: HttpRequest, obj: Any = None) -> Any:
        """Show only the fields for this kind of region."""
        common = (None, {"fields": [*COMMON_FIELDS, "home"] if obj and obj.home else COMMON_FIELDS})
        pairing = ("Another rs3gw region", {"fields": PAIRING_FIELDS})
        s3 = ("An S3 endpoint", {"fields": S3_FIELDS})
        test_title = "Connection test from this node"
        if obj is None:
            return [common, pairing, s3]
        if obj.kind == RegionKind.S3:
            return [common, s3, GRANTS, (test_title, {"fields": ["limits", "tested", "checks"]})]
        sharing = ("What both regions share", {"fields": ["shares", "their_shares", "received"]})
        addresses = ("Addresses of its nodes", {"fields": ["known_addresses"]})
        test = (test_title, {"fields": ["tested", "checks"]})
        return [common, addresses, pairing, sharing, GRANTS, test]

    def render_change_form(
        self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any
    ) -> HttpResponse:
        """Render a region's page, with a link to add a rule and what the region may write here."""
        region = kwargs.get("obj")
        if region is not None and region.kind == RegionKind.RS3GW:
            context["incoming"] = incoming_context(region=region.name)
        if region is not None:
            context["add_rule_url"] = _add_rule_url(region)
            context["needs_rule"] = not (
                BucketReplicationConfig.objects.filter(region=region).exists()
                or mirror_terms.active_mirror_with(region.name)
            )
        return super().render_change_form(request, context, *args, **kwargs)

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_POST(self.test_view))
        name = "replication_replicationregion_test"
        return [path("<str:region_id>/test/", view, name=name), *super().get_urls()]

    def test_view(self, request: HttpRequest, region_id: str) -> HttpResponse:
        """Test a region's connection and show the results on its page."""
        region = self.get_object(request, region_id)
        if region is None or not self.has_change_permission(request, region):
            raise PermissionDenied
        verdict = overall_verdict(run_region_test(region, author=request.user.get_username()))
        notify = messages.success if verdict is Verdict.OK else messages.warning
        notify(request, f"The connection to {region.name} was tested; see the end of this page.")
        return redirect("admin:replication_replicationregion_change", region_id)

    def history_view(
        self, request: HttpRequest, object_id: str, extra_context: Any = None
    ) -> HttpResponse:
        """Redirect to the register's history, which has the changes of all nodes."""
        region = self.get_object(request, object_id)
        url = reverse("admin:replication_registerrevision_changelist")
        query = {"scope": SHARED_SCOPE if region and region.home else "region", "q": region or ""}
        return redirect(f"{url}?{urlencode(query)}")

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        """Save a region on all nodes, generate a missing pairing key, and test a new connection."""
        values = form.cleaned_data | forms.model_to_dict(obj)
        author, is_s3 = request.user.get_username(), obj.kind == RegionKind.S3
        if not (is_s3 or values.get("pairing_key") or (change and obj.sealed_pairing_key)):
            values["pairing_key"] = request.new_pairing_key = new_pairing_key()  # type: ignore[attr-defined]
        saved = region_writes.save_region_form(values, author=author)
        self.adopt(obj, saved)
        if not is_s3 and "shares" in form.changed_data:
            shares = form.cleaned_data["shares"]
            if problem := share_agreements.share_with_region(saved, shares, author=author):
                messages.warning(request, problem)
        # The other region does not have a key that was just generated.
        can_work = saved.is_enabled and not hasattr(request, "new_pairing_key")
        if can_work and CONNECTION_FIELDS.intersection(form.changed_data):
            run_region_test(saved, author=author)

    def warnings_about(self, row: ReplicationRegion) -> list[str]:
        return failed_checks(row)

    def response_add(
        self, request: HttpRequest, obj: Any, post_url_continue: str | None = None
    ) -> HttpResponse:
        return self._key_page(request, obj) or super().response_add(request, obj, post_url_continue)

    def response_change(self, request: HttpRequest, obj: Any) -> HttpResponse:
        return self._key_page(request, obj) or super().response_change(request, obj)

    def _key_page(self, request: HttpRequest, region: ReplicationRegion) -> HttpResponse | None:
        """Return the page that shows a newly generated pairing key once; None without a new key."""
        key = getattr(request, "new_pairing_key", None)
        if key is None:
            return None
        context = {
            "title": f"Pairing key for {region.name}",
            "intro": (
                f"Saved the region {region.name}. In that region, add a region with this region's "
                "name and enter this key: both sides need the same key."
            ),
            "values": [("Pairing key", key)],
            "continue_url": reverse("admin:replication_replicationregion_changelist"),
        }
        return secret_page(request, self.admin_site, context)

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """List the region's rules and their backlogs on the confirmation page."""
        region = self.get_object(request, object_id)
        rules = BucketReplicationConfig.objects.filter(region=region).select_related("region")
        statuses = rule_statuses.of_rules(rule.to_rule() for rule in rules)
        rows = [(rule, statuses[rule.name]) for rule in rules]
        return super().delete_view(request, object_id, {"rules": rows, **(extra_context or {})})

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        """Remove a region and its rules. If it has rules, the person must have typed its name."""
        rules = request.POST.getlist("rules")
        if rules and request.POST.get("name", "") != obj.name:
            raise ControlError(f"Type {obj.name} to remove it with its rules. Nothing was removed.")
        region_writes.delete_region(region=obj, rules=rules, author=request.user.get_username())
        self.log_deleted(request, obj)
