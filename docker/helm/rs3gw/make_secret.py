"""Creates the secret of a region in Kubernetes. One that exists keeps its values.

Arguments: the URL of the Kubernetes API, the service account's folder, the namespace, the name.
"""

import secrets
import ssl
import sys
from http import HTTPStatus
from pathlib import Path

import urllib3

# The volumes cannot be used without the secret, so no tool may delete it. That includes a secret
# that the chart of 0.6.0 has rendered, and that this chart no longer lists.
ANNOTATIONS = {
    "helm.sh/resource-policy": "keep",
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
}


def main(api: str, account: str, namespace: str, name: str) -> None:
    """Create the secret, or only annotate it. Kubernetes lets just one creation succeed."""
    context = ssl.create_default_context(cafile=Path(account, "ca.crt"))
    # The authorities of older clusters lack extensions that the strict check demands.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    pool = urllib3.PoolManager(ssl_context=context, timeout=30)
    headers = {"Authorization": f"Bearer {Path(account, 'token').read_text().strip()}"}
    url = f"{api}/api/v1/namespaces/{namespace}/secrets"
    metadata = {"name": name, "annotations": ANNOTATIONS}
    values = {
        "access-key": secrets.token_hex(10).upper(),
        "secret-key": secrets.token_hex(20),
        "admin-password": secrets.token_hex(12),
        "cluster-secret": secrets.token_hex(32),
        "metrics-token": secrets.token_hex(20),
    }
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": values}
    response = pool.request("POST", url, json=secret, headers=headers)
    if response.status == HTTPStatus.CONFLICT:
        headers["Content-Type"] = "application/merge-patch+json"
        response = pool.request(
            "PATCH", f"{url}/{name}", json={"metadata": metadata}, headers=headers
        )
    if response.status not in {HTTPStatus.OK, HTTPStatus.CREATED}:
        sys.exit(
            f"Kubernetes answers {response.status} for the secret {name}: {response.data[:500]!r}. "
            "Allow this job to create it, or name a secret of your own in existingSecret."
        )


if __name__ == "__main__":
    main(*sys.argv[1:])
