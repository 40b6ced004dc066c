"""Storage classes at S3 endpoints, to which lifecycle transitions move objects."""
