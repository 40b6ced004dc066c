"""What real nodes say of a notification target, and what its webhook has got."""

from tests.helpers.nodes.cluster import wait_until

API = "/api/notification-targets/"


def wait_for(cluster, nodes, name, **wanted):
    def is_so(node):
        found = cluster.api(node, "GET", API)["results"]
        return any((wanted | {"name": name}).items() <= one.items() for one in found)

    wait_until(lambda: all(map(is_so, nodes)), 90, f"the target has {wanted}")


def sizes(hook):
    return [record["s3"]["object"]["size"] for record in hook.records]
