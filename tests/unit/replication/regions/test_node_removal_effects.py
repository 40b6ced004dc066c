"""The preview shown before a node leaves or is removed."""

from replication.regions.outages.core.outage_effects import Outage
from replication.regions.outages.core.removal_effects import Facts, Step, predict_effects
from replication.repair.core.room_for_copies import RoomCheck
from rs3gw.bodies.core.body_placement import Load, Move

GIB = 2**30


def preview_lines(step, facts):
    return [(effect.tone, effect.text) for effect in predict_effects(step, facts)]


def test_leave_preview_reports_lost_redundancy_worst_first():
    outage = Outage(nodes=("a",), has_majority=True, refusing=("photos",), only_there={})
    moves = [Move("a", "b", Load(400, 8 * GIB)), Move("a", "c", Load(200, 4 * GIB))]
    facts = Facts(
        node_id="a",
        buckets=3,
        copies_before=2,
        copies_after=1,
        members=2,
        answering=2,
        outage=outage,
        moves=moves,
        seconds=240,
        room=RoomCheck(12 * GIB, 7 * GIB, False, "Too little fits."),
    )
    assert preview_lines(Step.LEAVE, facts) == [
        ("bad", "photos refuses writes."),
        ("bad", "Too little fits. The node cannot leave until you add a disk or a node."),
        ("warn", "3 buckets drop from 2 copies of each object to a single copy."),
        ("warn", "A majority is then 2 of 2: no other node may fail."),
        ("info", "12.0 GiB move to the others first, about 4 min."),
        (
            "ok",
            "a leaves when the other nodes have all its data. Until then you can cancel the "
            "leave by resuming the node.",
        ),
    ]


def test_removal_preview_reports_data_lost_with_the_disk():
    outage = Outage(
        nodes=("c",),
        has_majority=True,
        unreadable_objects=1,
        unreadable=Load(1, 2048),
        only_there={"c": 120},
    )
    facts = Facts(node_id="c", copies_before=2, copies_after=2, members=4, answering=4)
    assert [tone for tone, _ in preview_lines(Step.REMOVE, facts)] == ["info", "ok", "ok", "ok"]
    lost = Facts(
        node_id="c", copies_before=2, copies_after=2, members=3, answering=1, outage=outage
    )
    texts = [text for tone, text in preview_lines(Step.REMOVE, lost) if tone == "bad"]
    assert texts[0].startswith("1 object is lost in this region without c. ")
    assert texts[1].startswith("Keep the disks of c.")
    assert texts[2:] == [
        "120 changes exist only on this node's disk.",
        "A majority is then 2 of 3, and only 1 answers: quorum writes are refused.",
    ]


def test_removal_preview_warns_of_nodes_waiting_for_its_data():
    facts = Facts(node_id="c", members=3, answering=2, awaited_by=("b",))
    assert preview_lines(Step.REMOVE, facts)[0] == (
        "bad",
        "b can then join without it. Changes that only this node and other lost nodes had "
        "are gone for good.",
    )


def test_leave_preview_flags_last_node():
    assert preview_lines(Step.LEAVE, Facts(node_id="a", members=0))[0][0] == "bad"
