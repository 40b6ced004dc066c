"""The fixed lives keep all laws, and reach all that changes something."""

import re
from fnmatch import fnmatchcase

import pytest
from drf_spectacular.generators import SchemaGenerator

from rs3gw.common.background_tasks import declarations
from rs3gw.s3.core import operation_routing as routing
from tests.life import feature_kit
from tests.life.from_pytest import TOURS, failures, live
from tests.life.unreached import REASONS

SEEDS = (4, 7)
pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def outcomes(tmp_path_factory):
    return live(tmp_path_factory.mktemp("lives"), [*reversed(TOURS), *SEEDS])


def test_fixed_lives_keep_all_laws(outcomes):
    assert failures(outcomes) == {}


def test_each_line_of_a_tour_applies(outcomes):
    assert [(tour.stem, line) for tour in TOURS for line in outcomes[tour.stem].skipped] == []


def everything():
    feature_kit.load_features()
    yield from (f"step {name}" for name in feature_kit.STEPS)
    yield from (f"task {task.name}" for task in declarations.load_all() if task.schedule)
    for (method, _), name in (*routing.BUCKET.items(), *routing.OBJECT.items()):
        if method not in routing.READS:
            yield from (f"S3 {one}" for one in {name, routing.COPIES.get(name, name)})
    for path, methods in SchemaGenerator().get_schema(public=True)["paths"].items():
        yield from (f"{method.upper()} {path}" for method in methods if method != "get")


def test_each_step_task_and_changing_route_is_reached_or_has_a_reason(outcomes):
    reached = "\n".join(name for tour in TOURS for name in outcomes[tour.stem].reached)
    unreached = [
        name
        for name in everything()
        if not re.search(f"(?m)^{re.sub('{.*?}', '[^/ ]+', name)}$", reached)
    ]
    patterns = [pattern for some in REASONS.values() for pattern in some]
    assert [name for name in unreached if not any(fnmatchcase(name, p) for p in patterns)] == []
    assert [p for p in patterns if not any(fnmatchcase(name, p) for name in unreached)] == []


def test_story_replays_to_the_millisecond(tmp_path):
    stories = [tmp_path / "first.txt", tmp_path / "second.txt"]
    for story in stories:
        story.write_text("install east=64,64\nstart_client 1\nlose_power_soon east-1 9\nwait 1\n")
    assert failures(live(tmp_path, stories)) == {}
    first, second = ((tmp_path / one.stem / "diary.txt").read_text() for one in stories)
    assert first == second
