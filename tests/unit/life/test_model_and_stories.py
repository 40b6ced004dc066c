"""The parts of a life that need no node."""

import inspect

from tests.life import feature_kit
from tests.life.drawing import story_of
from tests.life.from_pytest import HERE
from tests.life.model import Model, Place
from tests.life.outcomes import Outcome
from tests.life.shrinking import Shrinking
from tests.life.story import Story

PLACE = Place("plain", "a")


def model_with(body):
    model = Model()
    model.rest({PLACE: body})
    return model


def acknowledge(model, body, node="east-1"):
    write = model.begin(PLACE, body)
    write.is_acknowledged, write.orders = True, frozenset([node])
    return write


def test_acknowledged_write_replaces_only_what_came_before_for_certain():
    model = model_with("old")
    model.begin(PLACE, "unanswered")
    acknowledge(model, "first")
    acknowledge(model, "behind a cut line", "east-2")
    acknowledge(model, "second")
    assert model.possible(PLACE) == ["unanswered", "behind a cut line", "second"]
    model.rest({PLACE: "second"})
    assert model.possible(PLACE) == ["second"]


def test_loss_excuses_only_the_writes_that_had_no_promise():
    model = model_with("old")
    model.doubt(since=model.period)
    assert (model.possible(PLACE), model.may_be_unreadable(PLACE)) == (["old"], False)
    acknowledge(model, "safe").is_safe_at_once = True
    acknowledge(model, None)
    model.doubt(since=model.period, spares_safe=True)
    assert model.possible(PLACE) == ["safe", None]


def test_drawn_and_written_stories_are_text_with_known_steps():
    feature_kit.load_features()
    drawn = [story_of(seed, acts=3) for seed in range(500)]
    for story in (*drawn, *(Story.parse(file.read_text()) for file in HERE.glob("*/*.txt"))):
        assert Story.parse(str(story)) == story
        for name, *words in map(str.split, story.lines):
            inspect.signature(feature_kit.STEPS[name]).bind(None, *words)
    taken = {line.split()[0] for story in drawn for line in story.lines}
    assert feature_kit.STEPS.keys() - taken == {"install"}
    assert {len(story.installation.nodes()) for story in drawn} == {1, 2, 3, 4, 5}


def test_failing_story_shrinks_to_what_breaks_the_same_law():
    def run(story):
        if "rot" not in story.lines or not story.installation.has("keys"):
            return Outcome()
        law = "lost" if "put" in story.lines else "another"
        return Outcome(f"{law}: a", lines_taken=story.lines.index("get") + 1)

    lines = "wait\n" * 5 + "put\nwait\nwait\nrot\nwait\nget\nwait\n"
    story = Story.parse(f"install east=none,none link=mirror features=keys,locks\n{lines}")
    feature_kit.load_features()
    shortest = Shrinking(story, run(story), run, lambda *_: None).shortest()
    assert str(shortest) == "install features=keys\nput\nrot\nget\n"
