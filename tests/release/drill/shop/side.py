"""A program that the shop can do without. It crashes while the file in its argument exists."""

import os
import sys
import time

if __name__ == "__main__":
    fault_file, start_s = sys.argv[1:]
    time.sleep(float(start_s))
    while not os.path.exists(fault_file):
        time.sleep(0.2)
    sys.exit(1)
