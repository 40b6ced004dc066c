"""Derives the flags of `rs3gw rules create`, and the lines of `rs3gw rules show`.

Both come from the options of a replication rule, which `replication.core.rule_options` declares.
An option such as `destination_bucket` becomes the flag `--destination-bucket`.
"""

from replication.core.rule_options import OPTIONS, Commands, names_offered_by

# The options whose flags have other names than the option. Each word is one flag: `limit=x` means
# that `--limit` sets the REST field `x`. So both `--prefix` and `--filter` set `filter`.
_RENAMED_FLAGS = {
    "filter": "prefix=filter filter",
    "bandwidth_bytes_per_second": "limit=bandwidth_bytes_per_second",
}
_CREATE_OPTIONS = {name: OPTIONS[name] for name in names_offered_by(Commands.CREATE)}
_BOOLEANS = [name for name, option in _CREATE_OPTIONS.items() if isinstance(option.default, bool)]

# The flags of `rules create` that need a value, separated by spaces as `Operation.takes` expects.
TAKES = " ".join(
    _RENAMED_FLAGS.get(name, name) for name in _CREATE_OPTIONS if name not in _BOOLEANS
)
# The flags of `rules create` that take `yes` or `no`, as `Operation.switches` expects them.
SWITCHES = " ".join(_BOOLEANS)
# The text that `rules create --help` prints for each option.
HELP = {
    name: option.meaning if option.flag_help is None else option.flag_help
    for name, option in _CREATE_OPTIONS.items()
}
# The options that `rules show` prints. With `--json` it prints all options.
SHOWN = names_offered_by(Commands.SHOW)
