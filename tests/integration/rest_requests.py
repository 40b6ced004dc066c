"""Send JSON to the REST API."""

import json


def send(api, method, path, body=None):
    data = "" if body is None else json.dumps(body)
    return getattr(api, method)(path, data, content_type="application/json")
