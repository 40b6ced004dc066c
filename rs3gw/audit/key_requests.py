"""Records what an access key changes by S3 or IAM, and what it is refused."""

import logging
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from http import HTTPStatus

from django.db import Error as DatabaseError

from rs3gw.audit import services
from rs3gw.audit.middleware import REFUSALS_PER_MINUTE
from rs3gw.common import clock, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import audit_trail

logger = logging.getLogger(__name__)
_refusals_by_minute: Counter[int] = process_state.resettable(Counter())


@contextmanager
def recorded(action: services.Action, status_of: Callable[[Rs3gwError], int]) -> Iterator[None]:
    """Record an action if the block changes something, or raises an error with status 403."""
    outcome, status = "failed", 500
    with audit_trail.collect_changes() as changes:
        try:
            yield
            outcome, status = "done", 200
        except Rs3gwError as error:
            status = status_of(error)
            outcome = "refused" if status == HTTPStatus.FORBIDDEN else "failed"
            raise
        finally:
            if changes or (outcome == "refused" and _may_record_refusal()):
                try:
                    services.record(
                        replace(action, outcome=outcome, status=status, changes=changes)
                    )
                except DatabaseError:
                    # The change is made, and its answer may hold the only copy of a secret.
                    logger.exception("No entry in the audit log for %s", action.action)


def _may_record_refusal() -> bool:
    minute = int(clock.monotonic() // 60)
    if minute not in _refusals_by_minute:
        _refusals_by_minute.clear()
    _refusals_by_minute[minute] += 1
    return _refusals_by_minute[minute] <= REFUSALS_PER_MINUTE
