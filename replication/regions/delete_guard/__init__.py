"""Holds mass deletes between regions until an operator decides about them."""
