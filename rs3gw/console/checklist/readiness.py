"""Finds what is left to do for each item; None if it is done.

The checks read what all nodes of the region have, and ask no other node.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from allauth.mfa.models import Authenticator
from django.conf import settings
from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.contrib.auth.models import User
from django.db.models import Exists, OuterRef

from cluster import conf
from cluster import selectors as cluster
from cluster.core import region_wide_settings
from cluster.core.node import LABEL_SETTINGS
from replication.log.writes import durability_report
from replication.models import RegionKind, ReplicationRegion
from replication.regions.agreed import mirror_terms, tls_links
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.failover import drills, report_exchange
from replication.regions.sync_status.remote_copies import RemoteCopies
from replication.repair.core import goal_words
from replication.repair.protection import (
    first_goal,
    goal_advice,
    goal_status,
    protection_goal,
    region_answers,
)
from rs3gw.alerts import channel_list, mirror_channels
from rs3gw.alerts import selectors as alert_selectors
from rs3gw.backup_status import node_backups
from rs3gw.bodies import body_holders
from rs3gw.common import clock, identity
from rs3gw.common.crypto import named_keys
from rs3gw.conditions.core.condition import Condition, Finding
from rs3gw.conditions.findings.machine_findings import https_certificate_expiry

NAMES_SHOWN = 5


@dataclass(frozen=True, slots=True)
class Remedy:
    """What is missing, and the command or the lines of settings that add it."""

    advice: str
    command: str


def first_finding(findings: Sequence[Finding], conditions: Sequence[Condition]) -> Remedy | None:
    """Return a finding of the overview, unless it is about a link between this region's nodes."""
    for finding in (one for one in findings if one.condition in conditions):
        nodes = {node.node_id for node in cluster.registered_members()}
        if not (finding.subjects and nodes.issuperset(finding.subjects)):
            return Remedy(f"{finding.headline}. {finding.detail}".strip(), "rs3gw status")
    return None


def client_tls() -> Remedy | None:
    if 0 < https_certificate_expiry() < clock.now():
        advice = "This node's certificate has expired, so clients refuse it. Replace the file."
        return Remedy(advice, f"RS3GW_TLS_CERT={settings.RS3GW_TLS_CERT}")
    urls = {node.node_id: node.s3_url for node in cluster.registered_peers()}
    urls[identity.load().node_id] = conf.s3_url()
    plain = [name for name, url in urls.items() if not url.startswith("https://")]
    if not plain:
        return None
    return Remedy(
        f"Clients reach {_listed(plain)} by plain HTTP. If a proxy ends TLS, set RS3GW_PUBLIC_URL "
        "to its https address, and RS3GW_TRUSTED_PROXIES. Otherwise restart with a certificate.",
        "RS3GW_TLS_CERT=/etc/rs3gw/cert.pem\nRS3GW_TLS_KEY=/etc/rs3gw/key.pem",
    )


def cluster_tls() -> Remedy | None:
    if gaps := tls_links.unencrypted():
        return Remedy(" ".join(gaps[:NAMES_SHOWN]), "RS3GW_CLUSTER_TLS=auto")
    endpoints = ReplicationRegion.objects.filter(kind=RegionKind.S3, is_enabled=True)
    plain = [one.name for one in endpoints if any(u.startswith("http:") for u in one.endpoints)]
    advice = f"Objects travel to {_listed(plain)} by plain HTTP. Enter an https address."
    return Remedy(advice, "rs3gw regions") if plain else None


def needs_protection() -> bool:
    """Return whether a node has several disks, or a protection of disks is asked for."""
    goal = protection_goal.current() or first_goal.awaited()
    if first_goal.own_disk_count() > 1 or (goal and (goal.disks or goal.nodes)):
        return True
    return any(len(node.disks) > 1 for node in body_holders.current_inputs().nodes)


def protection() -> Remedy | None:
    """Return what to do so that a disk may fail without the loss of objects; None if one may."""
    if goal := first_goal.awaited():
        advice = f"The protection of the settings is not set yet. {first_goal.why_it_waits(goal)}"
        return Remedy(advice.strip(), "rs3gw protection")
    if reason := first_goal.why_default_waits():
        return Remedy(f"A disk that dies takes its objects with it. {reason}", "rs3gw protection")
    plan = goal_status.current_plan()
    if plan.copies == 1:
        step = goal_advice.for_unprotected_disks()
        advice = f"A disk that dies takes its objects with it. {step.obstacle}"
        return Remedy(advice.strip(), step.command or "rs3gw protection")
    if shortfall := goal_words.what_to_add(plan):
        return Remedy(shortfall, "rs3gw protection")
    answer = region_answers.may_fail()
    if answer.disks:
        return None
    sentences = (f"{answer.headline}.", answer.detail, answer.unknown)
    return Remedy(" ".join(filter(None, sentences)), "rs3gw protection")


def durability() -> Remedy | None:
    labels = {n.node_id: n.metadata.get(LABEL_SETTINGS, "") for n in cluster.registered_members()}
    by_node = {name: region_wide_settings.from_label(label) for name, label in labels.items()}
    if differing := region_wide_settings.differences(by_node):
        advice = f"{region_wide_settings.describe(differing)} Give all nodes the same value."
        return Remedy(advice, "rs3gw status")
    report = durability_report.current()
    if report.members == 1:
        advice = "This region has one node. Add two more, and write in quorum mode."
        return Remedy(advice, "rs3gw join-token create")
    if report.acknowledged_entries == 1:
        advice = "A node that dies loses the writes it has not sent yet. Set quorum mode on all."
        if report.members == 2:
            advice += " Add a third node first, or writes stop while one is down."
        return Remedy(advice, "RS3GW_REPLICATION_MODE=quorum")
    if not report.nodes_without_data_loss:
        advice = report.advice or "Give a second node a weight above 0."
        return Remedy(f"Large objects are confirmed with one copy. {advice}", "rs3gw status")
    weaker = [one for one in report.other_modes if not one.nodes_without_data_loss]
    if names := [n for one in weaker for n in one.buckets if not n.startswith(DRILL_PREFIX)]:
        advice = f"The write mode of {_listed(names)} waits for one node only. Change it to quorum."
        return Remedy(advice, "rs3gw status")
    return None


def second_site(copies: RemoteCopies) -> Remedy | None:
    is_any_copied = copies.total > len(copies.missing) + len(copies.not_needed)
    if not is_any_copied and not mirror_terms.active_mirrors():
        advice = "Everything would be lost with this region. Mirror it to another one."
        return Remedy(advice, "rs3gw mirror invite")
    if names := [*copies.without_copy, *copies.partial]:
        advice = f"No other region has confirmed all of {_listed(names)}."
        if copies.missing or copies.partial:
            advice += ' Copy each bucket whole, or mark it "needs no copy".'
        return Remedy(advice, "rs3gw sync")
    return None


def backup() -> Remedy | None:
    if name := node_backups.schedule_to_switch():
        advice = (
            "Each node writes a full file of its own. A backup of the region is one point in time, "
            "and sends only what is new. Switch, unless a program copies those files by name."
        )
        return Remedy(advice, f"rs3gw backup schedule --name {name} --scope region")
    if node_backups.is_region_backed_up():
        if node_backups.is_region_backed_up(on_another_disk=True):
            return None
        advice = (
            "The backups are on the same disk as a node's data, and would be lost with it. Mount "
            "another disk or a share at their folder, or send them to an S3 bucket."
        )
        name = node_backups.with_objects()[0][1].schedule
        return Remedy(advice, f"rs3gw backup schedule DESTINATION --name {name}")
    statuses = node_backups.statuses()
    if failed := next((one for one in statuses if one.problem), None):
        advice = f"The last backup of {failed.node_id} has failed or is incomplete."
        return Remedy(advice, "rs3gw backup status")
    if statuses and not node_backups.with_objects():
        advice = "No schedule backs up the contents of all objects. Add one that does."
        return Remedy(advice, "rs3gw backup schedule /var/backups/rs3gw --name objects")
    if statuses:
        return Remedy(
            "Not every node has a recent, checked backup at its destination.", "rs3gw backup status"
        )
    advice = "There is no schedule. A backup also undoes mistakes that replication has spread."
    return Remedy(advice, "rs3gw backup schedule /var/backups/rs3gw")


def alerts() -> Remedy | None:
    called = [one.name for one in channel_list.all_channels() if one.is_called]
    if not called:
        advice = "The alerts of this region reach nobody. Add a webhook or a mail address."
        return Remedy(advice, "rs3gw alerts add https://example.com/hook")
    heard, unheard = alert_selectors.rules_by_reach()
    if not heard and not unheard:
        return Remedy("All alert rules are off. Enable them under Alerts.", "rs3gw alerts")
    if heard and unheard:
        names = _listed([rule.name for rule in unheard])
        advice = (
            f"No working channel gets the alerts {names}. Test their channels, or choose others."
        )
        return Remedy(advice, "rs3gw alerts channels")
    silent = mirror_channels.regions_without_recipient()
    if not silent:
        return None
    advice = f"No channel is known to get the alerts of {_listed(silent)}. Send a test there."
    return Remedy(advice, f"rs3gw alerts test {called[0].partition('@')[0]}")


def second_factor() -> Remedy | None:
    """With single sign-on, the provider asks for it. Viewers read this, so it names nobody."""
    admins = User.objects.filter(is_active=True, is_staff=True, is_superuser=True)
    admins = admins.exclude(password__startswith=UNUSABLE_PASSWORD_PREFIX)
    factors = Authenticator.objects.filter(user=OuterRef("pk"), type=Authenticator.Type.TOTP)
    has_factor = list(admins.annotate(found=Exists(factors)).values_list("found", flat=True))
    if not has_factor and not settings.RS3GW_OIDC_ISSUER:
        return Remedy("There is no admin yet.", "rs3gw createsuperuser")
    count = has_factor.count(False)
    if not count:
        return None
    who = "1 admin logs" if count == 1 else f"{count:,} admins log"
    advice = f"{who} in with a password alone. Each adds their own factor; a setting requires it."
    return Remedy(advice, "RS3GW_SECOND_FACTOR=admins")


def sign_on_lapse() -> Remedy | None:
    if settings.RS3GW_OIDC_LAPSE_AFTER_SECONDS:
        return None
    advice = (
        "The provider does not say when somebody leaves, so their keys and tokens keep working. "
        "Let them lapse unless the person logs in."
    )
    return Remedy(advice, "RS3GW_OIDC_LAPSE_AFTER=30d")


def encryption_keys() -> Remedy | None:
    problems = named_keys.service().recent_problems()
    if not problems:
        return None
    advice = f"This node cannot use {_listed(list(problems))}. {problems[min(problems)]}"
    return Remedy(advice, "rs3gw encryption-keys test")


def drill() -> Remedy | None:
    partners = report_exchange.partners()
    if not partners:
        return Remedy("A drill needs a mirror. It uses only its own test bucket.", "rs3gw drill")
    # A drill says nothing about a mirror that was set up after it.
    began_ms = {
        mirror.region: min(terms.since_ms for terms in (mirror, *mirror.revisions))
        for mirror in mirror_terms.active_mirrors()
    }
    last = {
        name: one.state
        for name, one in drills.latest().items()
        if one.started_at >= clock.from_ms(began_ms.get(name, 0))
    }
    region = next((name for name in partners if last.get(name) != drills.PASSED), None)
    if region is None:
        return None
    advice = f"Run a drill with {region}. It uses only its own test bucket."
    if region in last:
        advice = f"The last drill with {region} did not pass. Read its report, and repeat it."
    return Remedy(advice, f"rs3gw drill --other-region {region}")


def _listed(names: Sequence[str]) -> str:
    return ", ".join(sorted(names)[:NAMES_SHOWN]) + (" and more" if names[NAMES_SHOWN:] else "")
