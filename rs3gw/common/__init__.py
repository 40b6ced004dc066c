"""Utilities that every part of rs3gw may use. No models."""
