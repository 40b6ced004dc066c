"""Encodes whether the rules of another region keep their copy here or have removed it.

A rule may stop matching an object that it has copied, and match it again later. Removing the copy
is not a delete: the same version may come back. So each version has a number that grows with each
decision, and the greater number wins. A copy that was never removed has `HERE`. Of two decisions at
the same time, the one that keeps the copy wins.

The number of a stand-in (`replication.log.receiving.stand_ins`) has `STAND_IN` added.
"""

HERE = 1
STAND_IN = 2**62


def encode_placing(decided_hlc: int, *, is_here: bool) -> int:
    """Return the number of a decision.

    Args:
        decided_hlc: Its time; 0 for a version that was left out before it ever arrived.
        is_here: Whether the copy is to be here.
    """
    return 2 * decided_hlc + is_here


def is_removed(placing: int) -> bool:
    """Return whether a rule has removed the copy."""
    return placing % 2 == 0


def decided_hlc(placing: int) -> int:
    """Return the time of the decision; 0 if there was none."""
    return placing % STAND_IN // 2
