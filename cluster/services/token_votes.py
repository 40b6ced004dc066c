"""Lets a majority of the members decide which node may use a join token.

Two nodes may use copies of one token at two members at the same moment. If each member decided
alone, both would get in. Votes are stored, so that they survive a restart.
"""

import random
from collections.abc import Collection, Mapping
from dataclasses import astuple
from typing import Any, NotRequired, TypedDict

from django.db import transaction

from cluster import selectors
from cluster.core.membership import INCARNATION_MAX, MalformedMessage, parse_int_field
from cluster.core.paxos import Ballot, Vote, value_to_propose
from cluster.core.token_states import JoinToken, token_from_json
from cluster.models import JoinVote
from cluster.rpc import Endpoint, call_many, json_of
from cluster.services import join_tokens
from cluster.services.errors import ClusterConflict, RetryLater
from cluster.transport import PeerClient
from rs3gw.common import clock

VOTE_TIMEOUT_SECONDS = 1.5
ATTEMPTS_MAX = 4
PAUSE_SECONDS_MAX = 0.1
VALUE_CHARS_MAX = 39
_rng = random.Random()


class VoteRequest(TypedDict):
    token: dict[str, Any]
    number: NotRequired[int]
    value: NotRequired[str]


class VoteAnswer(TypedDict):
    is_granted: NotRequired[bool]
    promised: tuple[int, str]
    accepted: tuple[int, str]
    value: NotRequired[str]
    token: dict[str, Any]


#: Decides [which node may use a join token](#new-nodes): promises to a ballot or, with a value,
#: accepts it.
VOTE = Endpoint(
    "POST",
    "/_cluster/vote",
    request=json_of(VoteRequest, is_compact=True),
    answer=json_of(VoteAnswer),
    timeout_seconds=VOTE_TIMEOUT_SECONDS,
)


def agree_on_owner(token: JoinToken, wanted: str, survivors: Collection[str] = ()) -> str:
    """Hold a vote among the members on which node may use a token, and return its fingerprint.

    A token gets only one owner, ever. `wanted` is the fingerprint of the node that asks. If
    `survivors` names members and all of them agree, their votes count as a majority.

    Raises:
        RetryLater: Too few members have agreed, or another vote is under way.
    """
    own_id, number = selectors.self_info().node_id, 0
    for attempt in range(ATTEMPTS_MAX):
        if attempt:
            # Concurrent proposers block each other; a random pause lets one of them win.
            clock.sleep(_rng.uniform(0, PAUSE_SECONDS_MAX))
        stored = JoinVote.objects.filter(token_id=token.token_id).first()
        ballot = Ballot(max(number, stored.promised_number if stored else 0) + 1, own_id)
        promises, number = _collect_votes(token, ballot, "")
        if not _are_enough(promises, survivors):
            continue
        value = value_to_propose(promises.values(), wanted)
        accepted, number = _collect_votes(token, ballot, value)
        if _are_enough(accepted, survivors):
            return value
    raise RetryLater(
        "No majority of the members can be reached, or they have not agreed yet which node may "
        "use the token. The node keeps trying. If this node replaces a member that has lost its "
        "data directory or machine, it needs no majority: give it that member's name with "
        "`rs3gw setup TOKEN --name NAME --disks ...`, and use a token that was made after the "
        "members failed. It is admitted once `rs3gw nodes` shows them as failed."
    )


def _are_enough(voters: Collection[str], survivors: Collection[str]) -> bool:
    """Return whether the voters are a majority, or include all of the given survivors."""
    have_all_agreed = bool(survivors) and set(voters).issuperset(survivors)
    return have_all_agreed or selectors.electorate().is_reached(voters)


def _collect_votes(token: JoinToken, ballot: Ballot, value: str) -> tuple[dict[str, Vote], int]:
    """Return the votes that were granted, by node, and the highest ballot that was promised."""
    vote, is_granted = cast_vote(token.token_id, ballot, value)
    votes, highest = {ballot.node_id: vote}, vote.promised.number
    if not is_granted:
        return {}, highest
    request = VoteRequest(token=token.to_json(), number=ballot.number, value=value)
    peers = {node.address: node.node_id for node in selectors.registered_peers()}
    replies = call_many(map(PeerClient, peers), VOTE.parsed_by(_parse_vote), request)
    for address, (vote, is_granted, their_token) in replies.answers.items():
        join_tokens.merge_tokens([their_token])
        highest = max(highest, vote.promised.number)
        if is_granted:
            votes[peers[address]] = vote
    return votes, highest


def _parse_vote(answer: VoteAnswer) -> tuple[Vote, bool, JoinToken]:
    promised, accepted = _parse_ballot(*answer["promised"]), _parse_ballot(*answer["accepted"])
    vote = Vote(promised=promised, accepted=accepted, value=_parse_value(answer))
    return vote, answer.get("is_granted", False), token_from_json(answer["token"])


def receive_vote(sender: str, data: VoteRequest) -> VoteAnswer:
    """Vote in a decision that another member leads."""
    if not selectors.read_fresh_snapshot().own.is_member:
        raise ClusterConflict("This node is not a member yet and cannot vote.")
    token = token_from_json(data["token"])
    ballot = Ballot(parse_int_field(data, "number", INCARNATION_MAX), sender)
    join_tokens.merge_tokens([token])
    vote, is_granted = cast_vote(token.token_id, ballot, _parse_value(data))
    return {
        "is_granted": is_granted,
        "promised": (vote.promised.number, vote.promised.node_id),
        "accepted": (vote.accepted.number, vote.accepted.node_id),
        "value": vote.value,
        "token": join_tokens.find(token.token_id).to_json(),
    }


def _parse_value(data: Mapping[str, object]) -> str:
    value = data.get("value", "")
    if not isinstance(value, str) or len(value) > VALUE_CHARS_MAX:
        raise MalformedMessage("value must be a fingerprint.")
    return value


def _parse_ballot(number: int, node_id: str) -> Ballot:
    if not 0 <= number <= INCARNATION_MAX:
        raise MalformedMessage("The number of a ballot is out of range.")
    return Ballot(number, node_id)


def cast_vote(token_id: str, ballot: Ballot, value: str) -> tuple[Vote, bool]:
    """Promise or, with a value, accept; return this member's vote, and whether it was granted."""
    with transaction.atomic():
        row, _ = JoinVote.objects.select_for_update().get_or_create(
            token_id=token_id, defaults={"voted_at": clock.utcnow()}
        )
        before = Vote(
            promised=Ballot(row.promised_number, row.promised_by),
            accepted=Ballot(row.accepted_number, row.accepted_by),
            value=row.value,
        )
        after = before.accept(ballot, value) if value else before.promise(ballot)
        if after is None:
            return before, False
        row.promised_number, row.promised_by = astuple(after.promised)
        row.accepted_number, row.accepted_by = astuple(after.accepted)
        row.value, row.voted_at = after.value, clock.utcnow()
        row.save()
    return after, True
