"""Derives the flags of `rs3gw rules create`, and the lines of `rs3gw rules show`.

Both come from the options (the settings) of a replication rule, which `rule_options` declares. An
option such as `destination_bucket` becomes the flag `--destination-bucket`.

The command sends its flags as the fields of a REST request. The module `operations` declares the
command as an `Operation`, and passes `TAKES` and `SWITCHES` to it.
"""

from replication.core.rule_options import OPTIONS, Commands, names_offered_by

# Most options get one flag of the same name; these are the exceptions. Each word is one flag,
# written as `flag=field`, or as `field` if both have the same name. So both `--prefix` and
# `--filter` set the REST field `filter`.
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
# The boolean flags of `rules create`, whose value `yes` or `no` is optional, in the same format.
SWITCHES = " ".join(_BOOLEANS)
# The text that `rules create --help` prints for each option: its general description (`meaning`),
# unless the option declares a `flag_help`. A `flag_help` of "" means no text.
HELP = {
    name: option.meaning if option.flag_help is None else option.flag_help
    for name, option in _CREATE_OPTIONS.items()
}
# The options that `rules show` prints. With `--json` it prints all options.
SHOWN = names_offered_by(Commands.SHOW)
