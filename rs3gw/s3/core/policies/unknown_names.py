"""Finds the names in a bucket's policy that nobody in its account has, or that two have.

It looks at no other account, so that a warning tells nothing about one.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import islice

from rs3gw.s3.core.policies.condition_operators import Arn, Check, Condition, Text
from rs3gw.s3.core.policies.model import Policy, Principal, PrincipalRef, Statement
from rs3gw.s3.core.policies.review import WARNINGS_MAX, replace_surrogates, statement_name

Users = Callable[[], Sequence[Principal]]
# These exist only while they have a session.
_WEB_IDENTITY = "oidc:"


def warnings(policy: Policy, owner: Principal, users: Users) -> list[str]:
    """Return a sentence for each such name; `users` returns those of the owner."""
    found = (
        replace_surrogates(f"Statement {statement_name(statement, number)}: {problem}")
        for number, statement in enumerate(policy.statements, 1)
        for problem in _problems(statement, owner, users)
        if problem
    )
    return list(islice(found, WARNINGS_MAX))


def _problems(statement: Statement, owner: Principal, users: Users) -> Iterator[str]:
    for ref in statement.principals or ():
        yield _problem_of_principal(ref, owner, users)
    for condition in statement.conditions:
        for text in filter(None, map(_fixed_text, condition.checks)):
            yield _problem_of_condition(condition, text, owner, users)


def _fixed_text(check: Check) -> str:
    if isinstance(check, Arn) and check.is_fixed:
        return ":".join(part.text for part in check.parts)
    return check.pattern.text if isinstance(check, Text) and check.is_fixed else ""


def _problem_of_principal(ref: PrincipalRef, owner: Principal, users: Users) -> str:
    if ref.kind == "user" and owner.is_of_account(ref.account):
        count = sum(ref.name in (one.user_id, one.iam_name, one.member_name) for one in users())
        return _unless_one(count, ref.name, owner)
    if ref.kind == "account" or (ref.kind == "user" and not ref.account):
        return _name_in_place_of_id(ref.account or ref.name, owner, users)
    return ""


def _problem_of_condition(condition: Condition, text: str, owner: Principal, users: Users) -> str:
    if condition.operator == "Null":
        return ""
    if condition.key == "aws:username":
        fold = str.lower if "IgnoreCase" in condition.operator else str
        count = sum(text in (fold(one.user_id), fold(_name_of(one))) for one in users())
        return _unless_one(count, text, owner)
    if condition.key == "aws:principalarn" and ":user/" in text:
        account, _, name = text.removeprefix("arn:aws:iam::").partition(":user/")
        return _problem_of_principal(PrincipalRef("user", account, name), owner, users)
    return _name_in_place_of_id(text, owner, users) if condition.key == "aws:userid" else ""


def _name_of(user: Principal) -> str:
    return user.member_name or user.iam_name.rpartition("/")[2]


def _unless_one(count: int, name: str, owner: Principal) -> str:
    if count > 1:
        return f"several in {owner.account} have the name {name}. Name the one you mean by its ID."
    if count or name.startswith(_WEB_IDENTITY):
        return ""
    return f"nobody in {owner.account} has the name {name[:100]}. Check its spelling and case."


def _name_in_place_of_id(text: str, owner: Principal, users: Users) -> str:
    for user in () if owner.is_of_account(text) else users():
        if _name_of(user) == text:
            arn = replace(user, iam_name=user.iam_name or text).arn
            return f"{text} stands where an ID belongs. Use the principal {arn}."
    return ""
