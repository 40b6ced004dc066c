"""What people are told about objects that have fewer copies than wanted."""
