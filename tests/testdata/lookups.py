"""Asks the pod's name server for each name again and again, over UDP and TCP, and repeats no query.

Usage: lookups.py FILE NAME... Each round adds a line to FILE: `ok`, or what failed.
"""
import socket
import struct
import sys
import time

with open("/etc/resolv.conf") as conf:
    SERVER = next(line.split()[1] for line in conf if line.startswith("nameserver"))


def ask(name, kind):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + b"\0\0\1\0\1"
    length = struct.pack(">H", len(query)) if kind == socket.SOCK_STREAM else b""
    with socket.socket(socket.AF_INET, kind) as stream:
        stream.settimeout(10)
        stream.connect((SERVER, 53))
        stream.send(length + query)
        answer = stream.makefile("rb").read(14)[2:] if length else stream.recv(512)
    if answer[6:8] != b"\0\1":
        raise OSError(f"no address for {name}")


while True:
    try:
        for name in sys.argv[2:]:
            for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                # A name with a star is new each time, so that no cache knows it.
                ask(name.replace("*", str(time.monotonic_ns())), kind)
        result = "ok"
    except OSError as error:
        result = repr(error)
    with open(sys.argv[1], "a") as results:
        print(result, file=results)
    time.sleep(0.05)
