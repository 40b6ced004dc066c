"""Counters of the S3 endpoint."""

from prometheus_client import Counter, Gauge, Histogram

REQUESTS = Counter("rs3gw_s3_requests_total", "S3 requests answered.", ["operation", "status"])
SECONDS = Histogram(
    "rs3gw_s3_request_seconds",
    "Time from the request headers to the response headers.",
    ["operation"],
    buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30),
)
IGNORED_HEADERS = Counter(
    "rs3gw_s3_ignored_headers_total",
    "Unknown x-amz-* headers that were ignored. The first 100 names get a label; later and"
    " unusual ones count as 'other'.",
    ["header"],
)
SHED = Counter(
    "rs3gw_shed_requests_total",
    "S3 requests refused with 503 because the queue was 'full', or they 'waited' too long.",
    ["reason"],
)
for _reason in ("full", "waited"):
    SHED.labels(_reason)
IN_FLIGHT = Gauge("rs3gw_requests_in_flight", "S3 requests that are being answered.")
WAITING = Gauge("rs3gw_requests_waiting", "S3 requests that wait for their turn.")
TRANSFERS = Gauge("rs3gw_long_transfers", "Long S3 uploads and downloads, which hold no turn.")
BACKPRESSURE_WRITES = Counter(
    "rs3gw_backpressure_writes_total",
    "Writes that were delayed or refused because of a backlog.",
    ["action"],
)
for _action in ("delayed", "refused"):
    BACKPRESSURE_WRITES.labels(_action)
