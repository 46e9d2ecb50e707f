"""Says its version, and echoes short WebSocket messages. It ends without breaking off a request."""
import base64, hashlib, http.server, os, signal, threading

ending = threading.Event()


class Web(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if "Sec-WebSocket-Key" in self.headers:
            return self.echo()
        body = os.environ["VERSION"].encode() + b"\n"
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)

    def echo(self):
        """RFC 6455, for frames of up to 125 bytes."""
        key = self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        accept = base64.b64encode(hashlib.sha1(key.encode()).digest()).decode()
        self.send_response(101)
        self.send_header("Connection", "Upgrade")
        self.send_header("Upgrade", "websocket")
        self.send_header("Sec-WebSocket-Accept", accept)
        self.end_headers()
        self.close_connection = True
        while head := self.rfile.read(6):
            text = bytes(b ^ head[2 + i % 4] for i, b in enumerate(self.rfile.read(head[1] & 127)))
            if ending.is_set():
                self.wfile.write(b"\x88\x02\x03\xe9")  # close: going away
                return self.rfile.read(8)
            self.wfile.write(bytes([head[0], len(text)]) + text)

    def log_message(self, *words):
        pass


class Server(http.server.socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
with Server(("", 8080), Web) as server:
    threading.Thread(target=server.serve_forever).start()
    signal.sigwait([signal.SIGTERM])
    ending.set()
    server.shutdown()
