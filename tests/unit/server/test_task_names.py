"""A task is named after its module and function; messages and operators rely on these names."""

from rs3gw.celery import app

RELEASED = {
    "cluster": "gossip heartbeat",
    "replication": "carry close_gaps compare drain_lane forget heal look_again scrub send_canaries "
    "sum_index sweep take_history tidy trim_log work_on_jobs",
    "rs3gw.alerts": "send watch",
    "rs3gw.audit": "trim",
    "rs3gw.console": "end_pauses share_people",
    "rs3gw.s3": "deliver_access_logs expire_objects",
    "rs3gw.storage": "collect_unused_blobs make_room measure_buckets tend_conflicts",
    "rs3gw.usage": "update_history",
}


def test_released_tasks_keep_their_names_and_store_no_results():
    app.loader.import_default_modules()

    for package, functions in RELEASED.items():
        for function in functions.split():
            task = app.tasks[f"{package}.tasks.{function}"]
            assert (task.ignore_result, task.acks_late) == (True, True)
