"""`supvisors top`: a full-screen terminal view of the cluster.

Stale data is always marked as stale. Updates from the cluster never change the selection, the
filter or the scroll position.
"""
