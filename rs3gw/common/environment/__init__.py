"""What a node reads from its environment, its machine and its data directory when it starts."""
