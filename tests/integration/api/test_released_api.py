"""The REST API keeps every released operation and field, also when a dataclass changes."""

from pathlib import Path

from drf_spectacular.generators import SchemaGenerator

RELEASED = Path(__file__).parents[2] / "vectors" / "rest-api.txt"


def outline(schema):
    """Return the methods of each path, and the fields of each component."""
    components = schema["components"]["schemas"].items()
    return {
        **{path.rstrip("/"): set(methods) for path, methods in schema["paths"].items()},
        **{name: set(found["properties"]) for name, found in components if "properties" in found},
    }


def test_api_keeps_all_previously_released_operations_and_fields(db):
    now = outline(SchemaGenerator().get_schema(public=True))
    lines = [line.split() for line in RELEASED.read_text().splitlines()]
    gone = [
        (name, part) for name, *parts in lines for part in parts if part not in now.get(name, ())
    ]
    assert gone == []
