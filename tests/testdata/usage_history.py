"""Prints the measures that are above zero in the last hour of an object, given as kind and name.

It fails if a user without rights gets logs or usage.
"""

import sys

sys.dont_write_bytecode = True

from grpc_client import ProtoReflectionDescriptorDatabase, Service, connection, descriptor_pool, grpc, refused

address, authority, certificate, key = connection()
channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(authority, key, certificate))
pool = descriptor_pool.DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
past = Service(channel, pool, "pontoon.v1.Past")
for method, request in [("SearchLogs", b""), ("UsageHistory", b"\x0a\x04Node\x1a\x06node-1")]:
    call = channel.unary_stream(f"/pontoon.v1.Past/{method}")
    refused(grpc.StatusCode.PERMISSION_DENIED, "Forbidden", call, request=request, metadata=[("impersonate-user", "nobody")])
answer = past.UsageHistory(kind=sys.argv[1], name=sys.argv[2], since_seconds=3600)
print(*sorted({field.name for point in answer.points for field, value in point.ListFields() if value > 0}), *answer.gaps)
