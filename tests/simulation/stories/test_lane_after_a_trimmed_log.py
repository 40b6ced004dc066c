"""A site that was given up gets a new node."""

from rs3gw.common import clock


def test_lane_to_a_new_node_rests_if_the_whole_log_was_trimmed(new_life):
    with new_life() as life:
        life.wait(2)
        life.cut()
        for days in (0, 1.5, 1.5):
            clock.sleep(days * 86_400)
            life.wait()
        life.mend()
        life.wait(4)
        life.add_node("standby")
        assert life.line.requests < 500
