"""Copy jobs, and what crosses the line between regions."""
