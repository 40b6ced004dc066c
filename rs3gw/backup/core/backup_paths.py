"""Which keys the path of a restore means."""


def readings(path: str, bucket: str) -> list[str]:
    """Return a path as it was typed, then as it may be meant: a key can begin with a slash."""
    meant = path.strip().removeprefix(f"s3://{bucket}/").lstrip("/")
    return list(dict.fromkeys([path, meant]))


def is_within(key: str, path: str) -> bool:
    return path in ("", key) or key.startswith(f"{path.removesuffix('/')}/")
