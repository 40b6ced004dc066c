"""States of nodes and links as plain values."""
