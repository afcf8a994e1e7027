class PDispatcher:
    channel: str
