"""Real shells complete the commands."""

COMPLETE_IN_BASH = """
source <(rs3gw completion bash)
COMP_WORDS=(rs3gw {word}); COMP_CWORD=1
_rs3gw_completion rs3gw
echo "${{COMPREPLY[@]}}"
"""


def test_bash_completes_remote_and_local_commands(laptop):
    assert laptop(COMPLETE_IN_BASH.format(word="bu")).stdout == "buckets\n"
    assert laptop(COMPLETE_IN_BASH.format(word="devc")).stdout == "devcluster\n"


def test_fish_completes_subcommands(laptop):
    line = "rs3gw completion fish | source; complete -C 'rs3gw rules pa'"
    assert laptop(line, shell="fish").stdout.split()[0] == "pause"


def test_zsh_loads_completion(laptop):
    line = "autoload -U compinit; compinit -D; source <(rs3gw completion zsh); print $_comps[rs3gw]"
    assert laptop(line, shell="zsh").stdout == "_rs3gw_completion\n"
