"""Stores objects as 2+2 pieces, and damages their files."""


def flip(path, position):
    data = bytearray(path.read_bytes())
    data[position] ^= 1
    path.write_bytes(data)


def put_coded(region, count=1):
    keys = [region.put() for _ in range(count)]
    region.wait_for_forms(large={2: 4}, small={})
    region.wait()
    return keys
