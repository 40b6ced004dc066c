"""Handles fail-over and drill requests from other regions and from members."""

from dataclasses import asdict
from typing import Any

from cluster.peer.serving import Caller, reject_parse_errors, serve
from replication.log.errors import ControlError
from replication.regions.failover import (
    drill_buckets,
    lag_reports,
    operator_steps,
    report_exchange,
)
from replication.regions.region_endpoints import (
    DRILL,
    FAILOVER,
    NODE_REPORTS,
    TAKE_OVER,
    BucketReports,
    DrillStep,
    TakeOverRequest,
)


@serve(FAILOVER, {ControlError: 409})
def decisions(caller: Caller, message: dict[str, Any]) -> dict[str, Any]:
    with reject_parse_errors():
        return report_exchange.handle_exchange(
            report_exchange.require_partner(caller.region), message
        )


@serve(DRILL, {ControlError: 409})
def drill_step(caller: Caller, step: DrillStep) -> dict[str, Any]:
    with reject_parse_errors():
        return drill_buckets.handle_drill_step(
            report_exchange.require_partner(caller.region), step["bucket"], step["action"]
        )


@serve(TAKE_OVER, {ControlError: 409})
def take_over(caller: Caller, request: TakeOverRequest) -> dict[str, Any]:
    operator_steps.take_over_on_request(
        report_exchange.require_partner(caller.region), request["author"]
    )
    return {}


@serve(NODE_REPORTS)
def node_reports(_: Caller, region: str) -> BucketReports:
    buckets = lag_reports.node_reports(region) if region in report_exchange.partners() else []
    return {"buckets": [asdict(one) for one in buckets]}
