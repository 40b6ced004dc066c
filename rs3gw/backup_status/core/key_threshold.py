"""Chooses how many of a node's drives it takes to get its secret key."""


def threshold(*, drives: int, working: int, may_fail: int) -> int:
    """Return how many shares give the key, if each drive has one.

    The drives that may fail should reveal nothing when they are thrown away, and neither should any
    single one. But the data comes first: the drives that must survive are always enough, and one
    more of the working drives may always fail.

    Args:
        drives: How many drives the node has, including those that have failed.
    """
    secret = max(2, may_fail + 1)
    return max(1, min(secret, drives - may_fail, working - 1))
