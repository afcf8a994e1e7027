"""Terminal output of the commands: tables, event lines, prompts and signal handling."""
