"""What all REST operations build on: access, parsers, errors, paging and OpenAPI."""
