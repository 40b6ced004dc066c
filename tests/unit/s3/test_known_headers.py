"""Which headers and parameters are refused or ignored, compared with Amazon's model of S3."""

import pytest

from rs3gw.s3 import ignored_headers
from rs3gw.s3.core import known_headers, operation_routing
from rs3gw.s3.core.errors import S3Error
from tests.tools import s3_model

FAMILIES = (
    "object-lock", "server-side-encryption", "checksum", "copy-source", "grant", "if", "write",
)  # fmt: skip


def members_at(location):
    """Yield operation, name on the wire, and whether it is served, of each member of the model."""
    model, answers = s3_model.model(), s3_model.operations()
    for operation in model.operation_names:
        shape = model.operation_model(operation).input_shape
        is_answered = answers[operation][0] != "no"
        refused = {item.path for item in s3_model.walk(operation, [])} if is_answered else set()
        for name, member in shape.members.items() if shape else ():
            if member.serialization.get("location") == location:
                is_served = is_answered and (name,) not in refused
                yield operation, member.serialization["name"], is_served


def never_served(location):
    members = list(members_at(location))
    return {name for _, name, _ in members} - {name for _, name, served in members if served}


def refused_header(call, *arguments):
    with pytest.raises(S3Error) as caught:
        call(*arguments)
    assert caught.value.code == "NotImplemented"
    return caught.value.details["Header"]


def test_unsupported_header_list_matches_aws_model():
    # The encryption refuses these itself, with Amazon's errors.
    names = {name.lower() for name in never_served("header")} - {
        "x-amz-server-side-encryption",
        "x-amz-server-side-encryption-aws-kms-key-id",
        "x-amz-server-side-encryption-context",
    }
    assert {name for name in names if "-fwd-" not in name} == known_headers.NOT_SERVED
    for name in names:
        assert refused_header(known_headers.check_headers, "PutObject", {name: "1"}) == name


def test_supported_headers_are_neither_refused_nor_ignored():
    for operation, name, is_served in members_at("header"):
        if is_served:
            is_read = (
                s3_model.model().operation_model(operation).http["method"]
                in operation_routing.READS
            )
            assert (
                known_headers.check_headers(operation, {name.lower(): "1"}, is_read=is_read) == []
            )


def test_writes_refuse_unsupported_parameters_of_aws_model():
    model, unserved = s3_model.model(), never_served("querystring")
    of_writes = {
        name
        for operation, name, _ in members_at("querystring")
        if name in unserved
        and model.operation_model(operation).http["method"] not in operation_routing.READS
    }
    assert of_writes and of_writes <= operation_routing.NOT_SERVED


@pytest.mark.parametrize("family", FAMILIES)
def test_unknown_header_with_known_prefix_is_refused_on_writes(family):
    name = f"x-amz-{family}-newest"
    for operation in ("PutObject", "DeleteObject", "CreateBucket"):
        assert refused_header(known_headers.check_headers, operation, {name: "1"}) == name
    assert refused_header(known_headers.check_trailers, [name]) == name
    assert known_headers.check_headers("GetObject", {name: "1"}, is_read=True) == [name]


@pytest.mark.parametrize("name", ["x-amz-newest", "x-amz-iffy", "x-amz-writer", "x-amz-version-id"])
def test_other_unknown_headers_are_ignored(name):
    headers = {name: "1", "x-amz-meta-a": "b", "x-trace": "1", "x-amz-acl": "private"}
    assert known_headers.check_headers("PutObject", headers) == [name]
    assert known_headers.check_trailers([name, "x-amz-checksum-crc32", "x-trace"]) == [name]


@pytest.mark.parametrize("name", ["x-amz-acl", "x-amz-meta-a", "x-amz-object-lock-mode"])
def test_trailer_that_would_modify_object_is_refused(name):
    assert refused_header(known_headers.check_trailers, [name]) == name


def test_metric_labels_for_header_names_are_capped():
    labels = ignored_headers.Labels()
    names = [f"x-amz-{number}" for number in range(ignored_headers.NAMES_MAX)]
    assert [labels.assign(name) for name in names] == [(name, True) for name in names]
    assert labels.assign("x-amz-late") == ("other", True)
    assert labels.assign("x-amz-later") == ("other", False)
    assert labels.assign(names[0]) == (names[0], False)
