"""Serves objects that have not arrived yet from the region that has them."""
