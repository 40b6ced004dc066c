"""What `make test-fast`, `make test` and `make test-all` run, and how."""
