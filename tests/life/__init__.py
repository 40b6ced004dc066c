"""One test that lives the whole product: docs/internals/lives.md."""
