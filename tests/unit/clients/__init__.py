"""The harness of `make test-part PART=client-table`, without a client."""
