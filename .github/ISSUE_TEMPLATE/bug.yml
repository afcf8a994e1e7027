name: Bug report
description: A program was started, stopped or shown incorrectly, or a command has failed.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        This report is public. Report a vulnerability privately on the Security page instead,
        and remove passwords from the files and logs that you attach.
  - type: textarea
    id: steps
    attributes:
      label: What did you do, and what happened?
      description: Give the commands with their hosts, times and output, and the result that you expected.
    validations:
      required: true
  - type: textarea
    id: dump
    attributes:
      label: Diagnostic dump
      description: >-
        Run `supvisors debug dump > dump.txt` on the host that `supvisors status` marks as master,
        or on any host if there is none,
        if possible before you repair anything, and attach the file. It contains no keys, tokens or
        command lines. With the demo, add the `-c` option that it prints. If the command fails, paste its error message.
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: >-
        Paste the output of `supvisors cluster versions`, or of `supvisors --version` if that fails,
        and name your Linux distribution.
      render: text
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Configuration and logs
      description: >-
        Attach the sections of the affected programs, the output of `supvisors history --verbose`,
        and the agent's log from `supvisors tail supvisors --bytes 65536`.
        That log contains the output of check commands, so read it for secrets first.
