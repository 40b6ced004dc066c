"""The base of all REST operations: access, parsers, errors, paging and OpenAPI."""
