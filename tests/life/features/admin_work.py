"""What people do in the admin beside the clients: change files, start and pause work, configure."""

import json

from tests.life import s3_users
from tests.life.feature_kit import (
    after_accidents,
    client_episode,
    early_step,
    episode,
    only_if,
    step,
)
from tests.life.model import Place
from tests.life.s3_users import balanced, read_object


@step
def upload_in_admin(life, via, bucket, key, size):
    node, body = (
        balanced(life, via),
        s3_users.new_body(life, bucket, size)._replace(is_tagged=False),
    )
    path = f"buckets/{bucket}/object/content/?key={key}"
    s3_users.record(life, node, Place(bucket, key), body, lambda: node.rest("PUT", path, body.data))


@step
def delete_in_admin(life, via, bucket, key):
    node, path = balanced(life, via), f"buckets/{bucket}/object/?key={key}"
    s3_users.record(life, node, Place(bucket, key), None, lambda: node.rest("DELETE", path))


@early_step
def move_in_admin(life, via, key):
    only_if(life.is_calm)
    node, folder = balanced(life, via), f"moved-{life.step_count}/"
    source, target = Place("plain", key), Place("plain", folder + key)
    body = only_if(read_object(life, node, source))
    life.model.begin(source, None)
    life.model.begin(target, body)
    only_if(node.post("buckets/plain/move/", names=[key], to_prefix=folder))
    life.wait_until(lambda: read_object(life, node, source) is None)
    assert read_object(life, node, target) == body, f"lost: {source} on its way to {target}"


@step
def delete_folder(life, via, how):
    """A job, `delete-objects` or `empty`, deletes a new folder and nothing beside it."""
    node, folder = balanced(life, via), f"folder-{life.step_count}"
    inside = Place("plain", f"{folder}/a")
    for place in (inside, Place("plain", f"{folder}-a")):
        s3_users.put_object(life, node, place, s3_users.new_body(life, "plain", "same"))
    # The job may wait for a node, or be paused.
    life.model.expiring += (inside.key,)
    only_if(node.post(f"buckets/plain/{how}/", prefix=f"{folder}/"))
    if life.is_calm:
        is_gone = life.wait_until(lambda: read_object(life, node, inside) is None)
        assert is_gone, f"undeletable: {inside}"


@step
def restore_version(life, via, number):
    node, model = balanced(life, via), life.model
    versions = only_if([one for one in model.places if one.version and model.is_settled(one)])
    place = versions[number % len(versions)]
    body, order = only_if(model.possible(place)[0]), {"key": place.key, "version_id": place.version}
    path, current = f"buckets/{place.bucket}/object/restore/", place._replace(version="")
    s3_users.record(life, node, current, body, lambda: node.post(path, **order))


@step
def apply_own_configuration(life, site):
    only_if(life.is_calm)
    configuration = only_if(site.admin.get("config/")).body
    for action in ("plan", "apply"):
        site.admin.post(f"config/{action}/", configuration=json.loads(configuration), prune=True)


@step
def scrub(life, node):
    only_if(node.answers and node.post("cluster/healing/jobs/", kind="scrub"))


@step
def compare_nodes(life, node):
    only_if(node.answers and node.post("comparisons/"))


class Paused(set):
    pass


@step
def steer_work(life, node, action):
    """Press `pause` or `resume` wherever *Running work* offers it."""
    life.disturb()
    life.state(Paused).add(node.site)
    _press(only_if(node.answers and node), action)


def _press(node, action):
    reply = node.get("work")
    for work in json.loads(reply.body if reply else "[]"):
        if action in work["actions"]:
            node.post(f"work/{work['work_id']}/{action}")


@after_accidents
def resume_work(life):
    for node in life.nodes:
        if node.site in life.state(Paused):
            _press(node, "resume")


@client_episode()
def working_in_the_admin(lot):
    place = f"{lot.number(5)} {lot.one('plain', 'sealed')} {lot.one(*'abcd')}"
    restore = f"restore_version {lot.number(5)} {lot.number()}"
    return [lot.one(f"upload_in_admin {place} large", f"delete_in_admin {place}", restore)]


@episode()
def a_folder_is_deleted(lot):
    return [f"delete_folder {lot.number(5)} {lot.one('delete-objects', 'empty')}"]


@episode()
def a_file_is_moved(lot):
    return [f"move_in_admin {lot.number(5)} {lot.one(*'abc')}", "apply_own_configuration east"]


@episode(weight=2)
def checks_are_started_and_paused(lot):
    node = lot.node()
    return [f"{lot.one('scrub', 'compare_nodes')} {node}", "wait 1", f"steer_work {node} pause"]
