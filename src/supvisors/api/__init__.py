"""The commands as callers see them: names, parameters, results, roles and routes."""
