"""TLS between nodes and regions."""
