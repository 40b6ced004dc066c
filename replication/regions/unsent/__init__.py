"""Keeps the versions that were deleted here before a destination that would keep them had them."""
