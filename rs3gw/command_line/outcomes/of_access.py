"""Declares the messages of the commands that change users, keys, policies, targets and alerts.

After a change, a command tells a person at a terminal what is true now and what to do next. That
message is an `Outcome(sentence, next_step)`. For example, `rs3gw groups delete editors` prints:

    Deleted the group editors.
    Next: see the others with `rs3gw groups`.

`OUTCOMES` maps each command to its outcome, or to a function that builds the outcome from the
*facts*: a dictionary of the command's arguments and the fields of its REST response. The sentence
and the next step are templates: when they are printed, `{user}` becomes `facts["user"]`, and so on.

An outcome may also have `details` and `warnings`, which are printed below the sentence and are not
templates. The function `details(facts, names)` makes one line for each named fact that is not
empty. `format_cell` makes a value printable, and escapes control characters.
"""

from collections.abc import Callable

from rs3gw.command_line.for_people import details
from rs3gw.command_line.outcomes.outcome import Facts, Outcome, Outcomes
from rs3gw.command_line.printing import format_cell

# Next steps that several commands share. `_STORE_SECRET` has no full stop, as one use continues it.
_STORE_SECRET = "store the secret key, which is shown only now"  # noqa: S105
_EXPLAIN = "check a request with `rs3gw explain ACTION --user USER --bucket BUCKET`."
_SHOW_ENCRYPTION_KEY = "see it with `rs3gw encryption-keys show {account} {name}`."
_ENABLE_ENCRYPTION_KEY = "to use it again, run `rs3gw encryption-keys enable {account} {name}`."
_LIST_CHANNELS = "see who is notified with `rs3gw alerts channels`."
_FOLLOW_TARGET = "follow the deliveries with `rs3gw targets show {name}`."


def _new_user(user: Facts) -> Outcome:
    """Return the outcome of `users create`, which shows the new user's access key."""
    # An account owns buckets and has users. It is itself stored as a user with the account's ID.
    is_account = user["account_id"] == user["user_id"]
    who = "the account {user_id}" if is_account else "the user {user_id} of {account_id}"
    return Outcome(
        f"Created {who}, with an access key.",
        f"{_STORE_SECRET}.",
        details=list(details(user, ("access_key", "secret_key"))),
    )


def _showing_access_key(sentence: str, next_step: str) -> Callable[[Facts], Outcome]:
    """Return a function that builds the outcome for a new access key, which shows the secret."""

    def outcome(key: Facts) -> Outcome:
        return Outcome(
            sentence,
            next_step,
            details=list(details(key, ("access_key_id", "secret_key"))),
            warnings=key.get("policy_warnings", ()),
        )

    return outcome


def _naming_policy_holder(sentence: str) -> Callable[[Facts], Outcome]:
    """Return a function that builds the outcome of attaching or detaching a policy.

    `sentence` is only the start of the message. The function completes it with the user or the
    group that the command has named.
    """

    def outcome(facts: Facts) -> Outcome:
        holder = "the user {user}" if facts["user"] else "the group {group}"
        # The f-string leaves the placeholders in both texts as they are, to be filled in later.
        return Outcome(f"{sentence} {holder}.", _EXPLAIN)

    return outcome


def _saved_group(group: Facts) -> Outcome:
    """Return the outcome of `groups put`, which points out a group that is turned off."""
    if not group["is_enabled"]:
        return Outcome(
            "Saved the group {name}, which is turned off.",
            "turn it on with `rs3gw groups put {name} --is-enabled`.",
        )
    return Outcome("Saved the group {name}.", "add a user with `rs3gw groups add {name} USER`.")


def _ended_sessions(facts: Facts) -> Outcome:
    """Return the outcome of `sessions end`, for one session or for all sessions of a user.

    A session is a temporary access key.
    """
    which = "the session {access_key_id}" if facts["access_key_id"] else "the sessions of {user}"
    return Outcome(f"Ended {which}.", "see the others with `rs3gw sessions`.")


def _saved_target(target: Facts) -> Outcome:
    """Return the outcome of `targets set`, with the target's secret if the response has one.

    A target is a destination for the event notifications of buckets.
    """
    state = "" if target["is_enabled"] else ", which is turned off"
    return Outcome(
        "Saved the target {name} as {arn}" + state + ".",
        "send a test message with `rs3gw targets test {name}`.",
        details=list(details(target, ("secret",))),
    )


def _muted_rule(rule: Facts) -> Outcome:
    """Return the outcome of `alerts mute` and `alerts unmute`: whether the rule is muted now.

    An alert rule watches for one problem.
    """
    if not rule["muted_until"]:
        return Outcome("{name} is not muted.", "see what fires with `rs3gw alerts`.")
    return Outcome(
        "{name} is muted until {muted_until}.", "to end that, run `rs3gw alerts unmute {name}`."
    )


def _new_channel(channel: Facts) -> Outcome:
    """Return the outcome of `alerts add`, which creates a channel and sends it a test message.

    A channel receives alerts. It is a webhook or a list of mail addresses, and the fact `place` is
    the webhook's host or those addresses. `answer` is the webhook's reply to the test message.

    All webhook messages are signed, but the secret is shown only for the format `json`, which is
    meant for the user's own programs. A warning names each region (cluster) whose alerts may still
    have no recipient.
    """
    lines = []
    if channel["secret"] and channel.get("format", "json") == "json":
        lines.append(f"Its messages are signed with this secret, shown once: {channel['secret']}")
    if channel.get("answer"):
        lines.append(f"Its format is {channel['format']}. {channel['answer']}")
    return Outcome(
        "Added the channel {name}, and {place} accepted a test.",
        _LIST_CHANNELS,
        details=list(map(format_cell, lines)),
        warnings=[
            f"Alerts of {region} may reach nobody yet. "
            f"Run `rs3gw alerts test {channel['name']}` there."
            for region in channel["regions_without_recipient"]
        ],
    )


def _saved_policy(policy: Facts) -> Outcome:
    """Return the outcome of `policies put`, with the node's warnings about the policy."""
    return Outcome(
        "Saved the policy {name}.",
        "attach it with `rs3gw policies attach {name} --user USER`.",
        warnings=policy.get("warnings", ()),
    )


def _changed_encryption_key(key: Facts) -> Outcome:
    """Return the outcome of `encryption-keys change`, which names the key's aliases."""
    if key["aliases"]:
        return Outcome("The key {name} has the aliases {aliases}.", _SHOW_ENCRYPTION_KEY)
    return Outcome("The key {name} has no aliases.", _SHOW_ENCRYPTION_KEY)


def _tested_channel(test: Facts) -> Outcome:
    """Return the outcome of `alerts test`, with the webhook's reply if there is one."""
    return Outcome(
        "The channel accepted a test.",
        "check that the message has arrived there.",
        details=[format_cell(test["answer"])] if test.get("answer") else [],
    )


OUTCOMES: Outcomes = {
    "users create": _new_user,
    "keys create": _showing_access_key("Created an access key for {owner}.", f"{_STORE_SECRET}."),
    # The overlap is the time for which the old key still works, as set by `--overlap`.
    "keys replace": _showing_access_key(
        "Created a new access key for {owner}; the old one ends after the overlap.",
        f"{_STORE_SECRET}, and give it to the clients.",
    ),
    "keys disable": Outcome(
        "The key {access_key_id} of {owner} is turned off.",
        "delete it with `rs3gw keys delete {access_key_id}`, once no client misses it.",
    ),
    "keys enable": Outcome(
        "The key {access_key_id} of {owner} is turned on.", "see its last use with `rs3gw keys`."
    ),
    "keys delete": Outcome("Deleted the key {access_key_id}.", "see the others with `rs3gw keys`."),
    "policies put": _saved_policy,
    "policies delete": Outcome(
        "Deleted the policy {name}.", "see the others with `rs3gw policies`."
    ),
    "policies attach": _naming_policy_holder("Attached the policy {name} to"),
    "policies detach": _naming_policy_holder("Detached the policy {name} from"),
    "groups put": _saved_group,
    "groups delete": Outcome("Deleted the group {name}.", "see the others with `rs3gw groups`."),
    "groups add": Outcome("{user} is a member of the group {name}.", _EXPLAIN),
    "groups remove": Outcome("{user} is no member of the group {name} any more.", _EXPLAIN),
    "sessions end": _ended_sessions,
    "tokens delete": Outcome("Deleted the token {id}.", "see the others with `rs3gw tokens`."),
    "encryption-keys create": Outcome(
        "Created the encryption key {name} of {account}, as {arn}.",
        "try it on each node with `rs3gw encryption-keys test`.",
    ),
    "encryption-keys change": _changed_encryption_key,
    "encryption-keys disable": Outcome(
        "The key {name} of {account} is disabled, so its objects cannot be read.",
        _ENABLE_ENCRYPTION_KEY,
    ),
    "encryption-keys enable": Outcome(
        "The key {name} of {account} is enabled.", _SHOW_ENCRYPTION_KEY
    ),
    # `versions` is the count of the key's versions, and so the number of the newest. The job wraps
    # (encrypts) the key's previous versions again; it does not rewrite objects.
    "encryption-keys rotate": Outcome(
        "New objects use version {versions} of the key {name}, and a job wraps the older ones.",
        "follow the job with `rs3gw jobs`.",
    ),
    "encryption-keys delete": Outcome(
        "The key {name} of {account} is disabled, and will be erased after {deletes_at}.",
        "to cancel that, run `rs3gw encryption-keys keep {account} {name}`.",
    ),
    "encryption-keys keep": Outcome(
        "The key {name} of {account} is kept, and stays disabled.", _ENABLE_ENCRYPTION_KEY
    ),
    "encryption-keys test": Outcome(
        "Each enabled key works on each node that is up.",
        "see the keys with `rs3gw encryption-keys`.",
    ),
    "targets set": _saved_target,
    "targets delete": Outcome(
        "Deleted the target {name} and the events that waited for it.",
        "see the others with `rs3gw targets`.",
    ),
    "targets test": Outcome("The target {name} accepted a test message.", _FOLLOW_TARGET),
    "targets skip": Outcome("Skipped the oldest event of the target {name}.", _FOLLOW_TARGET),
    "alerts mute": _muted_rule,
    "alerts unmute": _muted_rule,
    "alerts add": _new_channel,
    "alerts remove": Outcome("Removed the channel {name}.", _LIST_CHANNELS),
    "alerts disable": Outcome(
        "The channel {name} gets no alerts of this region.",
        "to turn it on again, run `rs3gw alerts enable {name}`.",
    ),
    "alerts enable": Outcome(
        "The channel {name} is turned on.", "test it with `rs3gw alerts test {name}`."
    ),
    "alerts test": _tested_channel,
}
