"""The machine under the agent: files, disks, descriptors, connections, the log."""
