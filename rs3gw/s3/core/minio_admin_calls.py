"""What to use instead of a call of MinIO's admin API, which `mc admin` sends."""

# By a word in the name of the call; the first that matches counts.
_INSTEAD = {
    "polic": "For policies, use `rs3gw policies`, or `aws iam put-user-policy` at this address",
    "group": "For groups, use `rs3gw groups`, or `aws iam create-group` at this address",
    "service-account": "For further keys, use `rs3gw keys`, or `aws iam create-access-key`",
    "user": (
        "For users, use `rs3gw users` and `rs3gw keys`, or `aws iam create-user` at this address. "
        "`rs3gw config apply` makes a key with a secret that you choose (docs/guide/access-keys.md)"
    ),
    "quota": "For quotas, set `quota_bytes` with `rs3gw config apply`",
    "info": "For the state of the nodes, use `rs3gw overview`; to wait for a start, `mc ready`",
}
_OTHERWISE = "`rs3gw help --all` lists the commands"


def minio_admin_advice(path: str) -> str:
    instead = next((text for word, text in _INSTEAD.items() if word in path), _OTHERWISE)
    return f"rs3gw has no MinIO admin API. {instead}. The admin is at /admin/."
