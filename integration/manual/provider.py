"""An OAuth provider at https://id.example.com, for the client `kafka`. Its keys are in the working directory."""

import base64
import json
import ssl
import subprocess
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

CREDENTIALS = "Basic " + base64.b64encode(b"kafka:kafka-secret").decode()


def encode(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).rstrip(b"=").decode()


def openssl(arguments: str, content: str = "") -> bytes:
    return subprocess.check_output(["openssl", *arguments.split()], input=content.encode())


class Provider(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        modulus = bytes.fromhex(openssl("rsa -in signing.key -noout -modulus").decode().split("=")[1])
        key = {"kty": "RSA", "kid": "only", "alg": "RS256", "n": encode(modulus), "e": "AQAB"}
        self.answer(self.path == "/keys", {"keys": [key]})

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        now = int(time.time())
        claims = {"iss": "https://id.example.com", "aud": "kafka", "sub": "kafka", "iat": now, "exp": now + 3600}
        signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "only"}, claims))
        token = f"{signed}.{encode(openssl('dgst -sha256 -sign signing.key', signed))}"
        self.answer(self.path == "/token" and self.headers["Authorization"] == CREDENTIALS, {"access_token": token})

    def answer(self, is_valid: bool, content: object) -> None:
        body = json.dumps(content if is_valid else {"error": "invalid_request"}).encode()
        self.send_response(200 if is_valid else 400)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    openssl("genrsa -out signing.key 2048")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("provider.pem", "provider.key")
    server = ThreadingHTTPServer(("", 443), Provider)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    print("listening", flush=True)
    server.serve_forever()
