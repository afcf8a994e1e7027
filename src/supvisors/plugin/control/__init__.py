"""Controls the processes of this supervisord: their starts, stops, health and self-fencing."""
