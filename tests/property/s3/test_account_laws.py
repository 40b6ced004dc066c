"""Properties of the validation of user IDs, names and policies."""

import json
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.s3.accounts.core import checks
from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.policy_parser import POLICY_BYTES_MAX

IDS = st.from_regex(r"[A-Za-z0-9_.@=+-]{1,64}", fullmatch=True)
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(),
    lambda inner: (
        st.lists(inner) | st.dictionaries(st.sampled_from(["Version", "Sid", "a"]), inner)
    ),
)


def malformed(text):
    try:
        checks.check_user_policy(text)
    except S3Error as error:
        assert error.code == "MalformedPolicy"
        return True
    return False


@given(IDS)
def test_user_id_of_allowed_characters_is_valid_except_dot_segments(user_id):
    assert (checks.user_id_problem(user_id) == "") == (user_id not in {".", ".."})


@given(st.text(), st.sampled_from("/%\n\0 é:#?&<"), st.text())
def test_id_with_disallowed_character_is_refused(before, strange, after):
    assert checks.user_id_problem(before + strange + after)
    assert checks.policy_name_problem(before + strange + after)
    assert checks.access_key_id_problem(before + strange + after)


@given(IDS)
def test_valid_user_id_needs_no_url_escaping(user_id):
    path = f"/api/s3-users/{quote(user_id, safe='@=+')}/"

    assert urlsplit(path).path == path
    assert quote(user_id, safe="@=+") == user_id


@given(st.text(max_size=140))
def test_valid_display_name_round_trips_through_xml(name):
    if checks.display_name_problem(name) == "":
        element = ElementTree.fromstring(xml.tag("DisplayName", name))
        assert element.text == name


@given(st.text())
def test_arbitrary_text_parses_as_policy_or_is_refused(text):
    assert malformed(text) in {True, False}


@given(JSON)
def test_policy_without_statement_is_malformed(document):
    assert malformed(json.dumps(document))


@given(st.integers(min_value=-3, max_value=3))
def test_policy_size_limit_counts_bytes(over):
    statement = {"Sid": "", "Effect": "Allow", "Action": "s3:*", "Resource": "*"}
    empty = json.dumps({"Statement": [statement]})
    room = POLICY_BYTES_MAX - len(empty) + over
    text = empty.replace('""', '"' + "é" * (room // 2) + "x" * (room % 2) + '"')

    assert malformed(text) == (over > 0)
