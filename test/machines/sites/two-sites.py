"""
two-sites.py DELAY_MS NAME=SITE=ADDRESS...: a network namespace for each machine, under scripts/chaos/enter.sh.

The machines of site 1 or 2 share a bridge. This program carries the frames between the two bridges, each way after
DELAY_MS, because not every kernel has netem. SIGUSR1 cuts that link, and SIGUSR2 mends it.
"""
import collections
import select
import signal
import socket
import subprocess
import sys
import time

SOL_PACKET, PACKET_VNET_HDR, ETH_P_ALL = 263, 15, 3


def ip(*commands, inside=()):
    subprocess.run([*inside, "ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


def open_site(site):
    ip(
        f"link add site{site} type bridge",
        f"link add far{site} type veth peer name near{site}",
        f"link set near{site} master site{site} up",
        f"link set far{site} up",
        f"link set site{site} up",
    )
    end = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    # With this header, a frame keeps what the kernel has left to the hardware: its checksum and its segmentation.
    end.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 24)
    end.bind((f"far{site}", ETH_P_ALL))
    return end


def set_cut(value):
    global cut
    cut = value
    print("cut" if value else "open", flush=True)


delay = int(sys.argv[1]) / 1000
one, two = open_site(1), open_site(2)
for name, site, address in (word.split("=") for word in sys.argv[2:]):
    ip(f"netns add {name}", f"link add {name} type veth peer name eth0 netns {name}", f"link set {name} master site{site} up")
    inside = ["nsenter", f"--net=/run/netns/{name}"]
    ip("link set lo up", f"addr add {address}/16 dev eth0", "link set eth0 up", inside=inside)
signal.signal(signal.SIGUSR1, lambda *_: set_cut(True))
signal.signal(signal.SIGUSR2, lambda *_: set_cut(False))
set_cut(False)
frames = collections.deque()
while True:
    wait = max(0, frames[0][0] - time.monotonic()) if frames else None
    for end in select.select([one, two], [], [], wait)[0]:
        frame, (_, _, kind, *_) = end.recvfrom(1 << 17)
        if not cut and kind != socket.PACKET_OUTGOING:
            frames.append((time.monotonic() + delay, two if end is one else one, frame))
    while frames and frames[0][0] <= time.monotonic():
        _, end, frame = frames.popleft()
        end.send(frame)
