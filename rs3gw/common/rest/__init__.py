"""Provides what all REST operations share: permissions, parsers, errors, paging and OpenAPI.

Begin with `api_operations`, with which an operation is declared.
"""
