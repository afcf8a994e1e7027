name: Unclear message or guide
description: A warning, a hint or a page did not help you to solve your problem.
labels: [documentation]
body:
  - type: textarea
    id: text
    attributes:
      label: Which text was unclear?
      description: Paste the message with the command that printed it, or link to the paragraph.
    validations:
      required: true
  - type: textarea
    id: task
    attributes:
      label: What were you trying to do?
    validations:
      required: true
  - type: textarea
    id: dump
    attributes:
      label: Diagnostic dump
      description: >-
        If the message is about a running cluster, run `supvisors debug dump > dump.txt` on the
        master, and attach the file. It contains no keys, tokens or command lines.
