"""Run a job that restores objects."""

import json

from replication.jobs import turns
from replication.models import CopyJob


def restore(api, **fields):
    body = json.dumps(fields)
    answer = api.post("/api/buckets/photos/restore/", body, content_type="application/json")
    if answer.status_code != 201:
        return answer.content.decode()
    job = CopyJob.objects.get(name=answer.json()["name"])
    while job.state == "running":
        turns.run_time_slice(job)
    return job
