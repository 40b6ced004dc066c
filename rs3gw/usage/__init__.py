"""Size and traffic of buckets and users, day by day, for the whole region."""
