"""Real processes, but no cluster of them."""
