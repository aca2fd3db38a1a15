"""Speaks the handshake and the frames of "Between nodes" in docs/formats.md with real agents.

It follows that page rather than the agent's source, and uses another library for Noise.
The argument is the path of bellwether.
"""

import base64
import hmac
import itertools
import json
import os
import re
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

from cryptography.exceptions import InvalidTag
from noise.connection import NoiseConnection

WAIT_SECONDS = 20
HANDSHAKE_SECONDS = 3

PROTOCOL = b"Noise_NNpsk0_25519_ChaChaPoly_SHA256"
MARK = b"bw-noise"
GOSSIP, SERVER, WORKER = 1, 2, 3
SALTS = {
    GOSSIP: b"bellwether 1 gossip",
    SERVER: b"bellwether 1 server",
    WORKER: b"bellwether 1 worker",
}
FIRST_CONNECTION, MEMBER_LIST, REFUSAL = 48, 50, 53
IDENTITY = struct.Struct("<IQ28sQQ")
HEADER = struct.Struct("<B3sI16s")
FULL_MESSAGE = 65_519
LARGEST_FRAME = 1 << 20
WORKER_NAME = b"w" * 128

# A second connection with the same ID could replace the first.
node_ids = itertools.count(1)


def message(content: bytes) -> bytes:
    return struct.pack("<I", len(content)) + content


@dataclass(frozen=True)
class Key:
    kind: int
    secret: bytes
    name: bytes = b""

    def expand(self, info: bytes) -> bytes:
        """HKDF-SHA-256 for up to 32 bytes, which are its first block."""
        root = hmac.digest(SALTS[self.kind], self.secret, "sha256")
        return hmac.digest(root, info + b"\1", "sha256")

    def psk(self) -> bytes:
        return self.expand(message(b"noise psk"))

    def of_worker(self, name: bytes) -> "Key":
        return Key(WORKER, self.expand(message(b"worker key") + message(name)), name)

    def hello(self, mark: bytes = MARK) -> bytes:
        key_id = self.expand(message(b"key id"))[:4]
        return b"bs\1" + bytes([self.kind]) + key_id + os.urandom(24) + mark + self.name

    def head(self, version: int = 2) -> bytes:
        return b"bs" + bytes([version, self.kind])


class Identity(NamedTuple):
    node: int
    directory: int
    earlier_starts: bytes
    start: int
    cluster: int

    @staticmethod
    def decode(payload: bytes) -> "Identity":
        assert len(payload) == IDENTITY.size, f"an identity of {len(payload)} bytes"
        return Identity(*IDENTITY.unpack(payload))


class Agent(NamedTuple):
    port: int
    api_port: int

    def node_id(self) -> int:
        api = HTTPConnection("127.0.0.1", self.api_port, timeout=WAIT_SECONDS)
        api.request("GET", "/v1/members")
        members = json.load(api.getresponse())
        api.close()
        return next(int(it["id"], 16) for it in members if it["Port"] == self.port)


class Undecryptable(AssertionError):
    pass


class Link:
    """One connection with an agent, in either role."""

    noise: NoiseConnection
    peer: Identity
    peer_ephemeral: bytes

    def __init__(self, connection: socket.socket, key: Key) -> None:
        connection.settimeout(WAIT_SECONDS)
        self.socket = connection
        self.key = key
        self.own = Identity(next(node_ids), 1, bytes(28), 1, 0)

    @staticmethod
    def to(agent: Agent, key: Key) -> "Link":
        return Link(socket.create_connection(("127.0.0.1", agent.port), WAIT_SECONDS), key)

    def __enter__(self) -> "Link":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            try:
                more = self.socket.recv(count - len(data))
            except TimeoutError:
                raise AssertionError(f"kind {self.key.kind}: the agent does not answer") from None
            assert more, f"kind {self.key.kind}: closed after {len(data)} of {count} bytes"
            data += more
        return data

    def read_message(self) -> bytes:
        return self.read(int.from_bytes(self.read(4), "little"))

    def assert_closes_silently(self, case: str) -> None:
        try:
            # Closing with unread bytes resets the connection.
            with suppress(ConnectionResetError):
                assert self.socket.recv(1) == b"", f"{case}: the agent has answered"
        except TimeoutError:
            raise AssertionError(f"{case}: the connection stays open") from None

    def is_open(self) -> bool:
        self.socket.setblocking(False)
        try:
            while self.socket.recv(1 << 16):
                pass
        except BlockingIOError:
            return True
        except ConnectionResetError:
            pass
        finally:
            self.socket.settimeout(WAIT_SECONDS)
        return False

    def start_noise(
        self, hello: bytes, initiator: bool, psk: bytes | None, prologue: bytes | None
    ) -> None:
        self.noise = NoiseConnection.from_name(PROTOCOL)
        if initiator:
            self.noise.set_as_initiator()
        else:
            self.noise.set_as_responder()
        self.noise.set_psks(psk or self.key.psk())
        self.noise.set_prologue(message(hello) + self.key.head() if prologue is None else prologue)
        self.noise.start_handshake()

    def write_noise(self, head: bytes = b"") -> None:
        content = self.noise.write_message(IDENTITY.pack(*self.own))
        self.socket.sendall(message(head + content))

    def read_noise(self, content: bytes) -> None:
        try:
            self.peer = Identity.decode(self.noise.read_message(content))
        except InvalidTag:
            raise Undecryptable(f"kind {self.key.kind}: the PSK or the prologue differs") from None
        self.peer_ephemeral = content[:32]

    def dial(
        self, hello: bytes | None = None, psk: bytes | None = None, prologue: bytes | None = None
    ) -> None:
        hello = hello or self.key.hello()
        self.socket.sendall(message(hello))
        answer = self.read_message()
        assert answer[:4] == self.key.head(), f"the head is {answer[:4]!r}"
        self.start_noise(hello, False, psk, prologue)
        self.read_noise(answer[4:])
        self.write_noise()

    def answer_hello(self, psk: bytes | None = None, prologue: bytes | None = None) -> None:
        hello = self.read_message()
        expected = self.key.hello()
        assert (hello[:8], hello[32:]) == (expected[:8], expected[32:]), f"the hello is {hello!r}"
        self.start_noise(hello, True, psk, prologue)
        self.write_noise(self.key.head())

    def seal_first_frame(self, size: int = HEADER.size) -> list[bytes]:
        frame = HEADER.pack(FIRST_CONNECTION, b"\1\0\0", self.own.node, bytes(16))
        frame += os.urandom(size - len(frame))
        # The range includes `size`, so that an empty message follows a last one that is full.
        parts = [frame[at : at + FULL_MESSAGE] for at in range(0, size + 1, FULL_MESSAGE)]
        return [self.noise.encrypt(part) for part in parts]

    def send(self, messages: list[bytes]) -> None:
        self.socket.sendall(b"".join(map(message, messages)))

    def read_frame(self, expected_type: int) -> bytes:
        """Checks the header of the next frame, and returns its body."""
        parts = [self.noise.decrypt(self.read_message())]
        while len(parts[-1]) == FULL_MESSAGE:
            parts.append(self.noise.decrypt(self.read_message()))
        frame = b"".join(parts)
        header = HEADER.unpack_from(frame)
        expected = (expected_type, b"\1\0\0", self.peer.node, bytes(16))
        assert header == expected, f"the header is {header}, not {expected}"
        return frame[HEADER.size :]


def environment() -> dict[str, str]:
    """Leaves out the settings of the caller."""
    return {name: value for name, value in os.environ.items() if not name.startswith("BELLWETHER")}


def keygen(program: str, *options: str) -> bytes:
    line = subprocess.check_output([program, "keygen", *options], env=environment())
    return base64.b64decode(line)


def new_key(program: str, kind: int, file: Path) -> Key:
    key = Key(kind, keygen(program))
    file.touch(mode=0o600)
    file.write_bytes(base64.b64encode(key.secret) + b"\n")
    return key


@contextmanager
def run_agent(program: str, directory: Path, *options: str) -> Iterator[Agent]:
    directory.mkdir()
    log, config = directory / "log", directory / "empty.conf"
    # Keeps the agent from reading the settings of the host.
    config.touch(mode=0o600)
    command = [program, "agent", f"--config={config}", f"--data-dir={directory / 'data'}"]
    command += ["--http-addr=127.0.0.1:0", "--bind-addr=127.0.0.1:0"]
    # A launcher would outlive the agent.
    command += ["--own-launcher=false", *options]
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, env=environment())
    try:
        deadline = time.monotonic() + WAIT_SECONDS
        listening = re.compile(r'msg="listening".* http=\S+:(\d+) .*nodes=\S+:(\d+)\s')
        joins = any(option.startswith("--join") for option in options)
        while True:
            text = log.read_text()
            # The identity has no cluster until the agent has formed one.
            if (found := listening.search(text)) and (joins or 'msg="leading"' in text):
                break
            assert process.poll() is None, "the agent has exited"
            assert time.monotonic() < deadline, "the agent does not start"
            time.sleep(0.02)
        yield Agent(port=int(found[2]), api_port=int(found[1]))
        assert process.poll() is None, "the agent has exited"
    except Exception:
        print(f"The log of the agent {directory.name}:\n{log.read_text()}", file=sys.stderr)
        raise
    finally:
        process.kill()
        process.wait()


def check_dialing(plain: Agent, strict: Agent, gossip: Key, server: Key, worker: Key) -> None:
    with ExitStack() as stack:
        links = []
        for agent, key in [(plain, gossip), (strict, server), (strict, worker)]:
            node_id = agent.node_id()
            link = stack.enter_context(Link.to(agent, key))
            link.dial()
            link.send(link.seal_first_frame())
            assert link.peer.node == node_id, f"kind {key.kind}: {link.peer}"
            assert link.peer.earlier_starts == bytes(28), f"kind {key.kind}: {link.peer}"
            links.append(link)
            check_rejections(agent, key, link.peer)
        assert links[1].peer == links[2].peer, "one agent has two identities"

        unfinished = stack.enter_context(Link.to(plain, gossip))
        unfinished.socket.sendall(message(gossip.hello()))
        unfinished.read_message()

        time.sleep(HANDSHAKE_SECONDS + 0.5)
        unfinished.assert_closes_silently("an unfinished handshake")
        for link in links:
            assert link.is_open(), f"kind {link.key.kind}: the agent has closed the connection"


def check_rejections(agent: Agent, key: Key, peer: Identity) -> None:
    """An open connection proves something only if a wrong identity or frame would close it."""
    for case, wrong in {
        "the ID 0": {"node": 0},
        "the ID of the agent": {"node": peer.node},
        "another cluster": {"cluster": peer.cluster ^ 1},
    }.items():
        with Link.to(agent, key) as link:
            link.own = link.own._replace(**wrong)
            link.dial()
            link.assert_closes_silently(f"kind {key.kind}, {case}")

    with Link.to(agent, key) as link:
        link.dial()
        link.own = link.own._replace(node=next(node_ids))
        link.send(link.seal_first_frame())
        link.assert_closes_silently(f"kind {key.kind}, a frame of another sender")


def check_frames(strict: Agent, gossip: Key) -> None:
    for size in [HEADER.size, FULL_MESSAGE, FULL_MESSAGE + 1, LARGEST_FRAME]:
        with Link.to(strict, gossip) as link:
            link.dial()
            link.send(link.seal_first_frame(size))
            reason = link.read_frame(REFUSAL).decode()
            assert "key" in reason, f"a frame of {size} bytes is refused with {reason!r}"

    with Link.to(strict, gossip) as link:
        link.dial()
        with suppress(BrokenPipeError, ConnectionResetError):
            link.send(link.seal_first_frame(LARGEST_FRAME + 1))
        link.assert_closes_silently("a frame that is too large")

    with Link.to(strict, gossip) as link:
        link.dial()
        [sealed] = link.seal_first_frame(HEADER.size + 1)
        # The bit is in the body, which is ignored, so only the tag can give it away.
        flipped = bytearray(sealed)
        flipped[HEADER.size] ^= 1
        link.send([bytes(flipped)])
        link.assert_closes_silently("a flipped bit")


def check_secrets_as_dialer(agent: Agent, key: Key) -> None:
    hello = key.hello()
    ephemerals = set()
    for _ in range(3):
        with Link.to(agent, key) as link:
            link.dial(hello)
            ephemerals.add(link.peer_ephemeral)
    assert len(ephemerals) == 3, "the acceptor has used an ephemeral key twice"

    for case, wrong in wrong_inputs().items():
        with Link.to(agent, key) as link, suppress(Undecryptable):
            link.dial(**wrong)
            raise AssertionError(f"{case}: the message of the acceptor decrypts")


def check_accepting(listener: socket.socket, gossip: Key) -> None:
    def accept() -> Link:
        return Link(listener.accept()[0], gossip)

    ephemerals = set()
    for _ in range(2):
        with accept() as link:
            link.answer_hello()
            link.read_noise(link.read_message())
            assert link.read_frame(MEMBER_LIST), "the member list is empty"
            assert link.peer.cluster == 0, f"before it has joined: {link.peer}"
            ephemerals.add(link.peer_ephemeral)
    assert len(ephemerals) == 2, "the dialer has used an ephemeral key twice"

    for case, wrong in wrong_inputs().items():
        with accept() as link:
            link.answer_hello(**wrong)
            link.assert_closes_silently(case)


def wrong_inputs() -> dict[str, dict[str, bytes]]:
    return {"a wrong PSK": {"psk": os.urandom(32)}, "an empty prologue": {"prologue": b""}}


def check_old_hello(agent: Agent, gossip: Key) -> None:
    with Link.to(agent, gossip) as link:
        link.socket.sendall(message(gossip.hello(mark=os.urandom(len(MARK)))))
        link.assert_closes_silently("a hello without the mark")


def main(program: str) -> None:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        gossip_file, server_file = directory / "gossip.key", directory / "server.key"
        gossip = new_key(program, GOSSIP, gossip_file)
        server = new_key(program, SERVER, server_file)
        worker = server.of_worker(WORKER_NAME)
        printed = keygen(program, f"--worker={WORKER_NAME.decode()}", f"--server-key={server_file}")
        assert worker.secret == printed, "keygen derives another secret for the worker"

        def start(name: str, *options: str) -> Agent:
            options = (f"--node-name={name}", f"--encrypt-file={gossip_file}", *options)
            return stack.enter_context(run_agent(program, directory / name, *options))

        plain = start("plain")
        strict = start("strict", f"--server-key={server_file}")
        check_dialing(plain, strict, gossip, server, worker)
        check_frames(strict, gossip)
        check_secrets_as_dialer(plain, gossip)
        check_old_hello(plain, gossip)

        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(WAIT_SECONDS)
        start("joiner", f"--join=127.0.0.1:{listener.getsockname()[1]}")
        check_accepting(listener, gossip)
    print("links: the agent agrees with docs/formats.md")


if __name__ == "__main__":
    main(sys.argv[1])
