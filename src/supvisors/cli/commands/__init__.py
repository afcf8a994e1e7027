"""The commands of `supvisors`, one module for each subject."""
