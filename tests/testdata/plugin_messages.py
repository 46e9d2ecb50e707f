"""As much of protobuf as the plugins of the tests need."""


def message(*pairs):
    """Texts and messages of less than 128 bytes, each with its field's number."""
    values = [(number, value.encode() if isinstance(value, str) else value) for number, value in pairs]
    return b"".join(bytes([number << 3 | 2, len(value)]) + value for number, value in values)


def field(data, number):
    found = []
    while data:
        end = 2 + data[1] if data[0] & 7 else 2
        if data[0] >> 3 == number:
            found.append(data[2:end] if data[0] & 7 else data[1])
        data = data[end:]
    return found
