"""A MySQL proxy that learns which transactions its clients commit.

The slow log could tell that, too, but reparo reads it. The tap leaves no such trace.
"""

import re
import select
import socket
import threading
from contextlib import suppress
from dataclasses import replace

from database import Server

COM_QUERY = b"\x03"
COM_STMT_EXECUTE = b"\x17"
# The sequence number 1, and the header of an OK packet.
FIRST_REPLY_IS_OK = b"\x01\x00"


class Tap:
    def __init__(self, target: Server) -> None:
        self._target = target
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.server = replace(target, host="127.0.0.1", port=self._listener.getsockname()[1])
        self.start_ts: set[int] = set()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            client, _ = self._listener.accept()
            threading.Thread(target=self._relay, args=(client,), daemon=True).start()

    def _relay(self, client: socket.socket) -> None:
        address = (self._target.host, self._target.port)
        with client, socket.create_connection(address) as tidb, suppress(ConnectionError):
            for side in (client, tidb):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            is_statement = False
            while True:
                if client in select.select([client, tidb], [], [])[0]:
                    packet = _read_packet(client)
                    is_statement = packet[3] == 0 and packet[4:5] in (COM_QUERY, COM_STMT_EXECUTE)
                    tidb.sendall(packet)
                else:
                    packet = _read_packet(tidb)
                    if is_statement and packet[3:5] == FIRST_REPLY_IS_OK:
                        self._note_last_commit(tidb)
                    is_statement = False
                    client.sendall(packet)

    def _note_last_commit(self, tidb: socket.socket) -> None:
        query = COM_QUERY + b"SELECT CONCAT('last:', @@tidb_last_txn_info) AS info"
        tidb.sendall(len(query).to_bytes(4, "little") + query)
        while b"last:" not in (packet := _read_packet(tidb)):
            if packet[4] == 0xFF:
                raise RuntimeError(f"TiDB does not name the last transaction: {packet!r}")
        _read_packet(tidb)  # The end of the rows.
        self.start_ts.update(map(int, re.findall(rb'"start_ts":(\d+)', packet)))


def _read_packet(source: socket.socket) -> bytes:
    header = _read(source, 4)
    return header + _read(source, int.from_bytes(header[:3], "little"))


def _read(source: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (piece := source.recv(size - len(data))):
            raise ConnectionResetError
        data += piece
    return data
