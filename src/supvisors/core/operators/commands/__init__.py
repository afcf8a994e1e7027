"""One class for each command of an operator to the master; see `core/operators/command.py`.

A command's files have the same name here, in `agent/handlers/` and in `cli/commands/`.
"""
