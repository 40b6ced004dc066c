"""Making a region the main site of the buckets that it has in common with another, and drills."""
