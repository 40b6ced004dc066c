"""Keeps a plan from undoing what a mirror has set up."""

from collections.abc import Collection, Mapping

from rs3gw.config.core.document import Document

# The objects that mirrors keep, by section and name, each with the fields that the mirror decides.
Mirrored = Mapping[str, Mapping[str, Collection[str]]]


def keep_mirrored_fields(
    current: Document, wanted: Document, mirrored: Mirrored
) -> tuple[Document, list[str]]:
    """Return `wanted` with the present values of those fields, and a warning for each object."""
    kept = {section: dict(objects) for section, objects in wanted.items()}
    warnings = []
    for section, objects in mirrored.items():
        for name in sorted(objects.keys() & wanted[section].keys() & current[section].keys()):
            known, given = current[section][name], wanted[section][name]
            named = (field for field in objects[name] if field in given)
            if differing := [field for field in named if given[field] != known[field]]:
                kept[section][name] = {**given, **{field: known[field] for field in differing}}
                warnings.append(
                    f"{name} in {section} belongs to a mirror, which decides "
                    f"{', '.join(differing)}. The file's values apply when the mirror ends."
                )
    return kept, warnings


def without_omitted_mirrored(current: Document, wanted: Document, mirrored: Mirrored) -> Document:
    """Return `current` without the mirrored objects that `wanted` omits, so none is pruned."""
    return {
        section: {
            name: fields
            for name, fields in objects.items()
            if name not in mirrored.get(section, ()) or name in wanted[section]
        }
        for section, objects in current.items()
    }
