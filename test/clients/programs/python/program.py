"""The client's side of the line protocol that the driver of the client matrix speaks (see test/clients/doc.go)."""

import json
import sys
import threading
import time


class Unsupported(Exception):
    """The library does not support the operation."""


class Stop:
    """The driver's request to stop an operation gracefully."""

    def __init__(self):
        self._event = threading.Event()

    def set(self):
        self._event.set()

    def asked(self):
        return self._event.is_set()

    def wait(self, seconds):
        return self._event.wait(seconds)


class Out:
    """Reports the records and warnings of an operation."""

    _lock = threading.Lock()

    def __init__(self, command_id=0):
        self._id = command_id

    def write(self, **event):
        event["id"] = self._id
        with Out._lock:
            sys.stdout.write(json.dumps(event) + "\n")
            sys.stdout.flush()

    def records(self, records):
        if records:
            self.write(records=[[r, offset, value.decode()] for r, offset, value in records])

    def accepted(self, records):
        """Reports records whose acceptance the server has answered."""
        if records:
            self.write(accepted=[[r, offset, value.decode()] for r, offset, value in records])

    def outcome(self, value, error):
        """Reports that a record was delivered, or why it has failed."""
        if error:
            self.warn(repr(error))
        else:
            self.records([(0, -1, value)])

    def warn(self, text):
        self.write(warn=str(text))


def reset_policy(command):
    """The value of auto.offset.reset."""
    return "latest" if command.get("reset_to_end") else "earliest"


def isolation(command):
    """The value of isolation.level."""
    return "read_committed" if command.get("committed") else "read_uncommitted"


def _value(number):
    return b"%08d-%s" % (number, b"vtop" * 16)


def transactions(command):
    """Yield the values of each transaction of a transact command, whether it commits, and whether it is the last."""
    for i, ending in enumerate(command["endings"]):
        first = command.get("first", 0) + i * command["count"]
        yield [_value(first + n) for n in range(command["count"])], ending == "commit", i == len(command["endings"]) - 1


def values(command, stop):
    """Yield the values of a produce command at its pace until its count is reached or stop is asked."""
    started, n = time.monotonic(), 0
    count, pace = command.get("count", 0), command.get("per_second", 0)
    while not stop.asked() and not (count and n == count):
        if pace:
            ahead = n / pace - (time.monotonic() - started)
            if ahead > 0 and stop.wait(ahead):
                return
        yield _value(command.get("first", 0) + n)
        n += 1


def rounds(command, stop):
    """Yield the rounds of a spread command. A round has a topic and a value for each topic."""
    source = values(command, stop)
    while pairs := list(zip(command["topics"], source)):
        yield pairs


def _run(client, command, stop):
    out = Out(command["id"])
    try:
        acked = getattr(client, command["op"])(command, stop, out)
        out.write(done=True, acked=acked or 0)
    except Unsupported as e:
        out.write(done=True, unsupported=str(e))
    except BaseException as e:  # report any error that reaches the application
        out.write(done=True, error="%s: %s" % (type(e).__name__, e))


def main(name, version, open_client):
    """Serve the driver until standard input ends. The first argument names the bootstrap servers."""
    client = open_client(sys.argv[1])
    Out().write(hello={"client": name, "version": version})
    threads, stops = [], {}
    for line in sys.stdin:
        command = json.loads(line)
        if command["op"] == "stop":
            stops[command["of"]].set()
            continue
        stops[command["id"]] = Stop()
        thread = threading.Thread(target=_run, args=(client, command, stops[command["id"]]))
        thread.start()
        threads.append(thread)
    for stop in stops.values():
        stop.set()
    for thread in threads:
        thread.join()
