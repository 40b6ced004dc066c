"""Two regions that set their shares at nearly the same time agree on them."""

from replication.log.writes.quorum_writes import pusher
from replication.regions.core.shares import MIRROR_SHARES
from replication.regions.sharing import share_agreements
from rs3gw.common import clock
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS, Node
from tests.simulation.regions.sites import EU, OTHER, US

SHARES = sorted({*map(str, MIRROR_SHARES), "regions"})


def offer(node):
    return node.api("PUT", f"regions/{OTHER[node.region]}/shares", {"shares": SHARES})


def test_any_member_answers_with_the_offer_that_was_just_saved(new_life, monkeypatch):
    def push_without_thread(write, node_ids):
        clock.sleep(TICK_SECONDS)
        Node.running.tick()
        write.confirm(*node_ids)

    with new_life() as life:
        life.add_node("main")
        first, second = life.nodes[US]
        monkeypatch.setattr(pusher, "push", push_without_thread)
        offer(first)
        life.line.sites[first.host] = second

        assert offer(life.nodes[EU][0])["their_shares"] == SHARES


def test_late_answer_does_not_replace_a_newer_offer(new_life, monkeypatch):
    call = share_agreements.call

    def answer_late(*arguments):
        answer = call(*arguments)
        monkeypatch.setattr(share_agreements, "call", call)
        offer(life.at("standby"))
        return answer

    with new_life() as life:
        monkeypatch.setattr(share_agreements, "call", answer_late)

        assert offer(life.at("main"))["their_shares"] == SHARES
