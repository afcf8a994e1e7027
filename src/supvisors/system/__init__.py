"""Operating system services for the agent: files, descriptors, connections and logging."""
