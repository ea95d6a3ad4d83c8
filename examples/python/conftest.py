"""A pytest fixture that gives each test its own vtop cluster. Copy it into your project."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from threading import Timer

import pytest
from confluent_kafka.admin import AdminClient


@dataclass(frozen=True)
class Cluster:
    bootstrap: str
    pids: dict[str, int]  # By Kafka address.

    def kill_leader(self, topic: str, partition: int) -> Timer:
        """Freezes the partition's leader, and kills it a moment later. Join the result to wait.

        The requests that you send meanwhile are in flight when the node dies.
        The node restarts, but can be killed only once.
        """
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        metadata = admin.list_topics(topic, timeout=60)
        leader = metadata.brokers[metadata.topics[topic].partitions[partition].leader]
        pid = self.pids.pop(f"{leader.host}:{leader.port}")
        os.kill(pid, signal.SIGSTOP)
        kill = Timer(0.5, os.kill, (pid, signal.SIGKILL))
        kill.start()
        return kill


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """Starts three nodes on free ports. Their data is deleted after the test."""
    vtopd = os.environ.get("VTOPD") or "vtopd"
    flags = ["--port-base", "0", "--ephemeral", "--exit-with-parent", "-o", "json"]
    try:
        process = subprocess.Popen([vtopd, "dev", *flags], stdout=subprocess.PIPE)
    except OSError as error:
        pytest.fail(f"cannot start vtopd: {error}; put it on PATH or set VTOPD", pytrace=False)
    with process:
        try:
            assert process.stdout is not None
            line = process.stdout.readline()  # vtopd prints one line when the cluster is ready.
            if not line:
                pytest.fail(f"{vtopd} dev exited with status {process.wait()} before it was ready")
            ready = json.loads(line)
            yield Cluster(ready["bootstrap"], {n["kafka"]: n["pid"] for n in ready["nodes"]})
        finally:
            process.terminate()
