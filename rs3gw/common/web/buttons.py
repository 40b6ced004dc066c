"""Buttons and links that pages show beside a finding, a node or a job."""

from dataclasses import KW_ONLY, dataclass


@dataclass(frozen=True, slots=True)
class Button:
    """A button that posts one field, or a link to a page.

    Attributes:
        page: Name of the admin page, such as `admin:link`, and `args` of its address.
        query: Query of a link, such as `?state=paused`.
        field: Name of the form field that a button sends, with `value`; "" for a link.
        permission: The permission needed to see it; "" for none.
        node: The node that the page or the action belongs to, if any.
    """

    label: str
    page: str = ""
    _: KW_ONLY
    args: tuple[str, ...] = ()
    query: str = ""
    field: str = ""
    value: str = ""
    permission: str = ""
    node: str = ""


OPEN_NODES = Button("Open nodes", "admin:nodes")


def changelist_button(label: str, model: str, query: str = "") -> Button:
    """Return a link to the list of a model, such as `replication_lane`."""
    return Button(label, f"admin:{model}_changelist", query=query)


def link_action_button(
    label: str, action: str, kind: str, destination: str, *, node: str = ""
) -> Button:
    """Return the button that pauses, resumes or retries a link of a node, by default this one."""
    link, needs = f"{kind}:{destination}", "replication.change_lane"
    return Button(
        label, "admin:link", args=(action,), field="link", value=link, permission=needs, node=node
    )


def resume_regions(*names: str) -> Button:
    value, needs = " ".join(names), "replication.change_lane"
    return Button("Resume", "admin:resume", field="regions", value=value, permission=needs)


def retry_parked(label: str, which: str) -> Button:
    """Return the button that retries refused changes on all nodes.

    Args:
        which: "all", or a `kind:destination:cause`.
    """
    return Button(
        label,
        "admin:parked",
        args=("retry",),
        field="delivery",
        value=which,
        permission="replication.change_delivery",
    )
