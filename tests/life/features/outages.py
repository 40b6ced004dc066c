"""Power fails, machines hang, lines are cut and clocks are wrong. None of it may lose a write."""

import signal
import time

from tests.life.feature_kit import advice, after_accidents, episode, only_if, step


@step
def lose_power(life, where):
    life.disturb()
    for node in getattr(where, "nodes", [where]):
        node.power_off()


@step
def lose_power_soon(life, node, syncs):
    """It fails in the middle of whatever the node does then."""
    hardware, boots = node.hardware, node.hardware.boots

    def end():
        has_failed = not hardware.syncs_left and hardware.boots == boots
        hardware.syncs_left = 0
        if has_failed and not life.world.takes_turns:
            # A real process that was killed a moment ago still seems to run.
            node.power_off()

    life.disturb((node, "power"), end)
    hardware.syncs_left = syncs


@step
def shut_down(life, node):
    life.disturb()
    node.stop()


@step
def power_on(life, where):
    for node in getattr(where, "nodes", [where]):
        node.start()


@step
def freeze(life, node):
    life.disturb(node, lambda: node.signal(signal.SIGCONT))
    node.signal(signal.SIGSTOP)


@step
def cut_off(life, where):
    inside, nodes = list(getattr(where, "nodes", [where])), life.nodes

    def mend():
        for node in nodes:
            life.world.cut(node, [])

    life.disturb("line", mend)
    for node in nodes:
        life.world.cut(node, [one.host for one in nodes if (one in inside) != (node in inside)])


@step
def mend_line(life):
    only_if(life.accidents.pop("line", None))()


@step
def pause_lanes(life, node):
    only_if(node.answers)
    life.disturb()
    for lane in only_if(node.rows("lanes/")):
        node.post(f"lanes/{lane['id']}/pause/")
    life.state(PausedLanes).add(node.site)


class PausedLanes(set):
    pass


@after_accidents
def resume_lanes(life):
    for node in life.nodes:
        for lane in node.rows("lanes/") if node.site in life.state(PausedLanes) else ():
            if lane["state"] == "paused":
                for action in ("resume", "retry"):
                    node.post(f"lanes/{lane['id']}/{action}/")


@step
def set_clock(life, node, error_seconds):
    life.disturb((node, "clock"), lambda: node.hardware.set_clock(time.time(), 0))
    node.hardware.set_clock(time.time(), error_seconds)


@advice("clock_behind")
def confirm_clock(life, node):
    node.command("clock", "--confirm")


def _absence(lot):
    return [lot.pause(), *lot.one([], [], ["wait 4", f"pass_hours {lot.one(1, 1, 200)}"])]


@episode(weight=3)
def power_fails(lot):
    where = lot.one(lot.node(), lot.node(), lot.site())
    return [f"lose_power {where}", *_absence(lot), f"power_on {where}"]


@episode(weight=3)
def power_fails_under_load(lot):
    node = lot.node()
    load = f"start_client {lot.number()}"
    return [load, f"lose_power_soon {node} {lot.number(40)}", "wait 2", f"power_on {node}"]


@episode()
def a_machine_hangs(lot):
    return [f"freeze {lot.node()}", lot.pause()]


@episode(lambda one: one.nodes()[1:] or one.link != "none", weight=4)
def a_line_is_cut(lot):
    return [f"cut_off {lot.one(lot.node(), lot.node(), 'east')}", *_absence(lot), "mend_line"]


@episode(lambda one: one.nodes()[1:] or one.link != "none")
def lanes_are_paused(lot):
    return [f"pause_lanes {lot.node()}", lot.pause()]


@episode(weight=3)
def a_clock_is_wrong(lot):
    return [f"set_clock {lot.node()} {lot.one(-86_400, -3600, -100, 100, 86_400)}", lot.pause()]
