"""A disk is replaced while another node lacks confirmed writes."""

import contextlib

from tests.faults.chaos import faults
from tests.faults.chaos.client import NoAnswerError, NotSentError
from tests.helpers.nodes.cluster import wait_until

BEHIND, KEEPER, VICTIM = 0, 1, 2
KEYS = [f"confirmed-{number:02}" for number in range(20)]
ANSWER_SECONDS = 60
# What a node lacks of a lost disk would else come to it while the nodes of a busy machine start.
NO_HELP = (("RS3GW_GAP_GRACE", "1h"),)


def lose_the_disk_that_wrote(cluster, bucket):
    """Let two nodes confirm 20 writes that the third lacks, and take the writer's disk away."""
    with faults.bridged(cluster, BEHIND, VICTIM):
        for key in KEYS:
            answer = answer_of(cluster, VICTIM, "PUT", bucket, key, body=key.encode())
            assert answer.status == 200, answer
        cluster.replace_disk(VICTIM)


@contextlib.contextmanager
def without_the_keeper(cluster):
    """Cut the node off that has what was confirmed; begin when the others have noticed."""
    with faults.partitioned(cluster, [KEEPER], [BEHIND, VICTIM]):
        wait_until(
            lambda: cluster.liveness(BEHIND).get(KEEPER) == "failed",
            ANSWER_SECONDS,
            "the others see that the node is cut off",
        )
        yield


def answer_of(cluster, node, *words, **named):
    """Return the answer of a node, once it gives one that says yes or no."""
    found = []

    def ask():
        try:
            answer = cluster.send(node, *words, **named)
        except NoAnswerError, NotSentError:
            return False
        found.append(answer)
        return answer.status != 503

    wait_until(ask, ANSWER_SECONDS, f"node {node} answers {words}")
    return found[-1]


def lost_on(cluster, node, bucket):
    """Return the confirmed keys that a node denies, or lets somebody create once more."""
    lost = [k for k in KEYS if answer_of(cluster, node, "GET", bucket, k).body != k.encode()]
    condition = {"If-None-Match": "*"}
    return lost + [
        f"{key} is created again"
        for key in KEYS
        if answer_of(cluster, node, "PUT", bucket, key, headers=condition).status != 412
    ]


def why_not_ready(cluster, node):
    """Return the reason that a node's health check gives; "" when it is ready or down."""
    status, text = cluster.http(node, "/healthz/ready", timeout_seconds=2.0)
    return text if status == 503 else ""


def shown_by(cluster, observer, node):
    """Return what one node's REST API says of another one."""
    nodes = cluster.api(observer, "/api/cluster/nodes")["nodes"]
    return next(found for found in nodes if found["node_id"] == cluster.names[node])


def test_new_disk_recovers_all_confirmed_writes(run):
    experiment = run("quorum", settings=NO_HELP)
    cluster, bucket = experiment.cluster, experiment.buckets[0]
    lose_the_disk_that_wrote(cluster, bucket)
    cluster.restart(VICTIM)
    with without_the_keeper(cluster):
        assert {n: lost_on(cluster, n, bucket) for n in (VICTIM, BEHIND)} == {
            VICTIM: [],
            BEHIND: [],
        }


def test_node_with_new_disk_waits_for_sole_holder_of_confirmed_writes(run):
    experiment = run("quorum", settings=NO_HELP)
    cluster, bucket = experiment.cluster, experiment.buckets[0]
    lose_the_disk_that_wrote(cluster, bucket)
    with without_the_keeper(cluster):
        cluster.start(VICTIM)
        wait_until(
            lambda: cluster.names[KEEPER] in why_not_ready(cluster, VICTIM),
            ANSWER_SECONDS,
            "the node with the new disk says whom it waits for",
        )
        refused = cluster.send(BEHIND, "PUT", bucket, KEYS[0], headers={"If-None-Match": "*"})
        assert refused.status == 503
        wait_until(
            lambda: cluster.names[KEEPER] in shown_by(cluster, BEHIND, VICTIM)["waits_because"],
            ANSWER_SECONDS,
            "another node shows it too",
        )
        shown = shown_by(cluster, BEHIND, VICTIM)
        assert (shown["state"], shown["is_member"]) == ("joining", False), shown
    cluster.wait_ready(VICTIM)
    assert {n: lost_on(cluster, n, bucket) for n in cluster.all} == {n: [] for n in cluster.all}
