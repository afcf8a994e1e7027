"""Code that runs both inside supervisord and outside it.

Must not touch: anything but the standard library.
Tests: tests/shared/, tests/plugin/.
"""
