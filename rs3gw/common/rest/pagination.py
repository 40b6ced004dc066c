"""Pages of lists, with an upper bound on their size."""

from rest_framework.pagination import LimitOffsetPagination
from rest_framework.request import Request

ROWS_MAX = 1000
# Larger offsets can overflow the database's integers.
OFFSET_MAX = 2**31 - 1


class BoundedPagination(LimitOffsetPagination):
    max_limit = ROWS_MAX

    def get_offset(self, request: Request) -> int:
        return min(super().get_offset(request), OFFSET_MAX)
