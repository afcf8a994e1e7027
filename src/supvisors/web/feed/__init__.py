"""The door's knowledge of the site, and the streams that readers get of it."""
