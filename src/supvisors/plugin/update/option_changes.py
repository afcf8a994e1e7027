"""Describes how the options of a program's section change, for the preview of an update.

Previews end up in CI logs. Values therefore appear as they are written, with `%(ENV_x)s`
unexpanded, and without the parts that may hold a secret.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from supervisor.options import ProcessConfig

from supvisors.domain.sections import check_arguments
from supvisors.plugin.config.config_hook import section_of, written_options_of
from supvisors.plugin.config.host_options import FILES_VARIABLE, TIMESTAMPS_VARIABLE
from supvisors.plugin.environment.program_environment import changed_files, environment_of
from supvisors.plugin.update.group_change import GroupChange
from supvisors.text.command_paths import argument_value, command_words

#: The options whose values are shown in full. Options of other plugins are not shown at all, and
#: the preview lists the cluster's rules separately.
_PLAIN_OPTIONS: Final = frozenset(
    "autorestart autostart buffer_size directory environment_file events exitcodes killasgroup "
    "log_timestamps memory_limit "
    "numprocs numprocs_start priority process_name redirect_stderr result_handler socket "
    "socket_backlog socket_mode socket_owner startretries startsecs stderr_capture_maxbytes "
    "stderr_events_enabled stderr_logfile stderr_logfile_backups stderr_logfile_maxbytes "
    "stderr_syslog stdout_capture_maxbytes stdout_events_enabled stdout_logfile "
    "stdout_logfile_backups stdout_logfile_maxbytes stdout_syslog stopasgroup stopsignal "
    "stopwaitsecs umask user".split()
)
#: A generated password may contain a slash too, and may even begin with one. So the first
#: directory of an absolute path must be in lower case, as all usual ones are. A word with `@` may
#: be a login such as `user/password@database`.
_PATH: Final = re.compile(r"(?:/[a-z][a-z\d_.-]*|~|\.\.?|%\(here\)s)(?:/[\w./%()+:-]*)")
#: Any other relative path is recognised by its type of file.
_FILE: Final = re.compile(r"[\w./+-]+\.(?:py|sh|jar|js|rb|php|conf|ini|json|toml|ya?ml)")
#: An executable is a path too. A command that mistakenly begins with `KEY=value` does not match.
_EXECUTABLE: Final = re.compile(r"[\w./%()+-]+")
_VARIABLE: Final = re.compile(r"%\(\w+\)s")
_URL_PATH: Final = re.compile(r"(?i)(?:http=)?https?://[^/?#]*([^?#]*)")
#: A variable may hold the start of a URL or a login, so what follows it may be a token.
_UP_TO_VARIABLE: Final = re.compile(r"(.*?%\(ENV_\w+\)s).+")
#: The arguments of a check that hold no secret. The others are its URL, `header` and `log`.
_PUBLIC_ARGUMENT: Final = re.compile(r"(?!http=|header=|log=)[a-z_]+=[\w.:%()\[\]-]*")
_HIDDEN: Final = "changes in a part that is not shown"


def option_changes(change: GroupChange) -> dict[str, dict[str, str]]:
    """Return, by program and option, a phrase such as `releases/1 -> releases/2`.

    Programs that the change adds or removes are left out.
    """
    loaded = change.old.process_configs if change.old is not None else []
    old_by_section = {section_of(config): config for config in loaded}
    new_by_section = {section_of(config): config for config in change.configs.values()}

    found = {}
    for section, new in new_by_section.items():
        old = old_by_section.get(section)
        if old is not None and (phrases := _changes_of(old, new)):
            found[section.partition(":")[2].strip()] = phrases
    return found


def _changes_of(old: ProcessConfig, new: ProcessConfig) -> dict[str, str]:
    phrases = written_changes(written_options_of(old), written_options_of(new))
    is_rewritten = phrases.pop("environment", None) is not None

    # With another `numprocs`, the two processes have different numbers. A variable that contains
    # the number then differs, although the operator has not changed it.
    is_comparable = is_rewritten or old.name == new.name
    if is_comparable and (names := _changed_variables(old, new)):
        phrases["environment"] = ", ".join(names)

    if changed_files(old, new):
        names = _differing_names(_file_values(old), _file_values(new))
        phrases.setdefault("environment_file", ", ".join(names) or _HIDDEN)
    return phrases


def _changed_variables(old: ProcessConfig, new: ProcessConfig) -> list[str]:
    """Return the names of the variables that differ, including those of `[supervisord]`."""
    return _differing_names(old.environment or {}, new.environment or {})


def _file_values(config: ProcessConfig) -> dict[str, str]:
    environment = environment_of(config)
    contents = environment.in_use.values() if environment else ()
    return {name: value for each in contents for name, value in each.values.items()}


def _differing_names(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    names = {*before, *after} - {FILES_VARIABLE, TIMESTAMPS_VARIABLE}
    return sorted(name for name in names if before.get(name) != after.get(name))


def written_changes(old: Mapping[str, str], new: Mapping[str, str]) -> dict[str, str]:
    """Return a phrase for each option that differs between two sections, without any secret."""
    phrases = {}
    for option in sorted({*old, *new}):
        before = " ".join(old.get(option, "").split())
        after = " ".join(new.get(option, "").split())
        if before == after:
            continue

        if option in _PLAIN_OPTIONS:
            phrases[option] = f"{before or '(default)'} -> {after or '(default)'}"
        elif option == "command":
            phrases[option] = _command_change(command_words(before), command_words(after))
        elif option in ("readiness", "liveness"):
            phrases[option] = _differing(_arguments(before), _arguments(after), _public_argument)
        elif option in ("environment", "serverurl"):
            phrases[option] = _HIDDEN
    return phrases


def _command_change(old: list[str], new: list[str]) -> str:
    executables = set(filter(_EXECUTABLE.fullmatch, old[:1] + new[:1]))
    return _differing(old, new, lambda word: word if word in executables else _as_path(word))


def _differing(old: list[str], new: list[str], show: Callable[[str], str]) -> str:
    """Describe the words that only one value has. `show` returns '' for a word to hide."""
    removed = [_UP_TO_VARIABLE.sub(r"\1…", show(word)) for word in old if word not in new]
    added = [_UP_TO_VARIABLE.sub(r"\1…", show(word)) for word in new if word not in old]

    before = " ".join(filter(None, removed))
    after = " ".join(filter(None, added))
    if before == after:
        return _HIDDEN

    text = f"{before or '(none)'} -> {after or '(none)'}"
    if not all((*removed, *added)) or not set(removed).isdisjoint(added):
        text += f", and {_HIDDEN}"
    return text


def _as_path(word: str) -> str:
    """Return a word, or the value of an argument such as `--chdir=/srv`, if that is a path.

    An unexpanded variable counts as one. The result is '' for any other word.
    """
    value = argument_value(word)
    return value if any(each.fullmatch(value) for each in (_PATH, _FILE, _VARIABLE)) else ""


def _arguments(check: str) -> list[str]:
    try:
        return check_arguments(check)
    except ValueError:  # the agent rejects the update with an explanation
        return []


def _public_argument(argument: str) -> str:
    """Return an argument of a check, only the path if it is a URL, or '' if it may be secret."""
    if _VARIABLE.fullmatch(argument.removeprefix("http=")):
        return argument
    if url := _URL_PATH.match(argument):
        return url[1] or "/"
    return argument if _PUBLIC_ARGUMENT.fullmatch(argument) else ""
