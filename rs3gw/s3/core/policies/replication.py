"""Reads a bucket policy for changes that arrive from another region."""

from dataclasses import replace

from rs3gw.s3.core.policies.model import Policy, PrincipalRef, Statement

REPLICATE_OBJECT = "s3:ReplicateObject"
_REPLICATION_ACTIONS = "s3:replicate"


def with_roles_as_accounts(policy: Policy) -> Policy:
    """Return a policy in which each role is replaced by its account.

    At Amazon, a role of the source's account replicates. Here there are no roles.
    """
    return Policy(tuple(map(_with_account_principals, policy.statements)))


def _with_account_principals(statement: Statement) -> Statement:
    principals = tuple(
        PrincipalRef("account", ref.account) if ref.kind == "other" and ref.account else ref
        for ref in statement.principals or ()
    )
    return replace(statement, principals=principals)


def allows_ignoring_resources(policy: Policy) -> Policy:
    """Return what a policy allows for at least some keys, as if it allowed that for all."""
    allowing = (statement for statement in policy.statements if statement.allows)
    return Policy(tuple(replace(one, resources=(), not_resources=True) for one in allowing))


def replication_denials(policy: Policy) -> Policy:
    """Return the statements that deny actions of replication by their names.

    A Deny of `s3:*` outside an office's network is about clients, and does not stop a bucket's
    own account from replicating.
    """
    return Policy(
        tuple(
            statement
            for statement in policy.statements
            if not statement.allows
            and not statement.not_actions
            and any(action.text.startswith(_REPLICATION_ACTIONS) for action in statement.actions)
        )
    )
