"""A SUB socket of another libzmq than ours, as pyzmq of its time uses it.

Usage: libzmq41.py LIBRARY PORT TOPIC...
Prints each message as a line of JSON: the list of its frames.
"""

from __future__ import annotations

import ctypes
import json
import sys

SUB = 2
SUBSCRIBE = 6
RCVMORE = 13
#: Longer than any frame of dialect 1.
FRAME_BYTES = 100_000


def main(library: str, port: str, *topics: str) -> None:
    zmq = ctypes.CDLL(library)
    zmq.zmq_ctx_new.restype = zmq.zmq_socket.restype = ctypes.c_void_p
    context = ctypes.c_void_p(zmq.zmq_ctx_new())
    sock = ctypes.c_void_p(zmq.zmq_socket(context, SUB))
    for topic in topics:
        data = topic.encode()
        assert zmq.zmq_setsockopt(sock, SUBSCRIBE, data, ctypes.c_size_t(len(data))) == 0
    assert zmq.zmq_connect(sock, f"tcp://127.0.0.1:{port}".encode()) == 0
    buffer = ctypes.create_string_buffer(FRAME_BYTES)
    more = ctypes.c_int()
    size = ctypes.c_size_t(ctypes.sizeof(ctypes.c_int))
    frames: list[str] = []
    while True:
        length = zmq.zmq_recv(sock, buffer, ctypes.c_size_t(FRAME_BYTES), 0)
        assert 0 <= length <= FRAME_BYTES
        frames.append(buffer.raw[:length].decode("latin-1"))
        assert zmq.zmq_getsockopt(sock, RCVMORE, ctypes.byref(more), ctypes.byref(size)) == 0
        if not more.value:
            print(json.dumps(frames), flush=True)
            frames.clear()


if __name__ == "__main__":
    main(*sys.argv[1:])
