"""JSON web tokens like those that an agent gives to its executors."""

import base64
import hashlib
import hmac
import json

KEY = b"the key of the executors"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def token(claims: object, key: bytes = KEY, algorithm: str = "HS256") -> str:
    message = encode(json.dumps({"alg": algorithm, "typ": "JWT"}).encode()) + "." + encode(json.dumps(claims).encode())
    return "Bearer " + message + "." + encode(hmac.new(key, message.encode(), hashlib.sha256).digest())
