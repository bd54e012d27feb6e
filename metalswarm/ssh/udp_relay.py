"""Program that relays UDP on a jump host, because SSH forwards only TCP. It is sent as an argument of `python3 -c`.

It needs only Python 3.6, writes no file, and ends with its standard input. Each line has a verb, the number of a flow,
and a value:

- it reads `open N ADDRESS PORT`, `data N HEX` and `close N`;
- it writes `open N`, `data N HEX` and `closed N REASON`.
"""

import os
import selectors
import socket

# sshd may never notice a workstation that has lost its network. The next flow starts another relay.
IDLE_SECONDS = 300


class Relay:
    def __init__(self) -> None:
        self.selector = selectors.PollSelector()
        self.flows: "dict[str, socket.socket]" = {}  # noqa: UP037

    def serve(self) -> None:
        self.selector.register(0, selectors.EVENT_READ)
        rest = b""
        while True:
            ready = self.selector.select(IDLE_SECONDS)
            if not ready:
                return
            for key, _ in ready:
                if key.data is not None:
                    self.carry_out("receive", key.data)
                    continue
                chunk = os.read(0, 65536)
                if not chunk:
                    return
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    self.carry_out(*line.decode().split(" "))

    def carry_out(self, verb: str, flow: str, *values: str) -> None:
        try:
            if verb == "open":
                family, kind, _, _, where = socket.getaddrinfo(values[0], int(values[1]), type=socket.SOCK_DGRAM)[0]
                opened = self.flows[flow] = socket.socket(family, kind)
                self.selector.register(opened, selectors.EVENT_READ, flow)
                opened.setblocking(False)
                opened.connect(where)
                self.tell("open", flow)
            elif verb == "close":
                self.close(flow, "")
            elif flow in self.flows and verb == "data":
                self.flows[flow].send(bytes.fromhex(values[0]))
            elif flow in self.flows:
                self.tell("data", flow, self.flows[flow].recv(2048).hex())
        except BlockingIOError:
            pass  # a lost datagram
        except (OSError, UnicodeError) as error:
            self.close(flow, getattr(error, "strerror", None) or str(error))

    def close(self, flow: str, reason: str) -> None:
        if flow in self.flows:
            self.selector.unregister(self.flows[flow])
            self.flows.pop(flow).close()
        self.tell("closed", flow, reason)

    def tell(self, verb: str, flow: str, value: str = "") -> None:
        os.write(1, f"{verb} {flow} {value}\n".encode())


if __name__ == "__main__":
    Relay().serve()
