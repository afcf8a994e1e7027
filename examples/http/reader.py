"""Print an event stream, and resume it after a disconnection. Usage: reader.py URL."""

import json
import os
import sys
import time
from http.client import HTTPException
from urllib.request import Request, urlopen

headers = {"Accept": "application/x-ndjson", "Authorization": f"Bearer {os.environ['TOKEN']}"}
while True:
    try:
        with urlopen(Request(sys.argv[1], headers=headers), timeout=45) as stream:
            for message in map(json.loads, stream):
                print(json.dumps(message), flush=True)
                if "id" in message:
                    headers["Last-Event-ID"] = message["id"]
    except (OSError, HTTPException, ValueError) as error:  # ValueError: incomplete line
        print(error, file=sys.stderr)
    time.sleep(1)
