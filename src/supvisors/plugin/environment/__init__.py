"""The option `environment_file`: reads such files, and gives their variables to programs."""
