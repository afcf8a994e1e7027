"""`supvisors demo`: real hosts on one machine."""
