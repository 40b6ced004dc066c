"""Lists a bucket in many ways, so that two stores can be compared."""

from itertools import product

KEYS = ["a", "a-1", "b/1", "b/2", "b/c/3", "b0", "d/", "e/ä +x", "f/1", "g|1", "z"]


def pages(s3, operation, bucket, size=1000, **query):
    """Return the keys, with their version ids if they are listed, and the common prefixes."""
    paginator = s3.get_paginator(operation)
    objects, groups = [], []
    for page in paginator.paginate(Bucket=bucket, PaginationConfig={"PageSize": size}, **query):
        rows = [*page.get("Contents", []), *page.get("Versions", [])]
        objects += [(r["Key"], r.get("VersionId"), r["Size"], r.get("IsLatest")) for r in rows]
        objects += [(r["Key"], r["VersionId"]) for r in page.get("DeleteMarkers", [])]
        groups += [row["Prefix"] for row in page.get("CommonPrefixes", [])]
    return sorted(objects, key=str), groups


def keys(s3, bucket, **query):
    objects, groups = pages(s3, "list_objects_v2", bucket, **query)
    return sorted([key for key, *_ in objects] + groups)


def all_listings(s3, bucket, size=1000):
    operations = ["list_objects", "list_objects_v2", "list_object_versions"]
    queries = [{}, {"Delimiter": "/"}, {"Prefix": "b/", "Delimiter": "/"}, {"Prefix": "b"}]
    found = {
        (operation, str(query)): pages(s3, operation, bucket, size, **query)
        for operation, query in product(operations, queries)
    }
    return found | {"after": keys(s3, bucket, StartAfter="b/1", size=size)}
