"""`supvisors demo`: a temporary cluster of real hosts on one machine."""
