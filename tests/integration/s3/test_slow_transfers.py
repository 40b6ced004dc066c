"""A node with more waiting uploads than it has threads or database connections."""

import contextlib
import os
from urllib.parse import urlsplit

import psutil

from tests.integration.server.raw import Client

# Two web processes have 64 threads, and 64 connections to PostgreSQL.
UPLOADS = 150
BODY = os.urandom(150_000)
ENCRYPTED = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}


def begin_upload(client, url):
    parts = urlsplit(url)
    head = (
        f"PUT {parts.path}?{parts.query} HTTP/1.1\r\nHost: {parts.netloc}\r\n"
        f"Expect: 100-continue\r\nContent-Length: {len(BODY)}\r\n\r\n"
    )
    assert client.ask(head.encode()).status == 100
    client.send(BODY[:70_000])


def sqlite_connections(node):
    processes = psutil.Process(node.process.pid).children()
    return sum(file.path.endswith("-wal") for one in processes for file in one.open_files())


def test_waiting_uploads_hold_no_slot_or_database_connection(node, s3, bucket):
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=ENCRYPTED)
    name = {"Bucket": bucket, "Key": "parts"}
    name["UploadId"] = s3.create_multipart_upload(**name)["UploadId"]
    urls = [
        s3.generate_presigned_url("upload_part", name | {"PartNumber": number})
        for number in range(1, UPLOADS)
    ]
    urls.append(s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "whole"}))
    before = sqlite_connections(node)
    with contextlib.ExitStack() as stack:
        clients = []
        for url in urls:
            clients.append(stack.enter_context(Client(node.port)))
            begin_upload(clients[-1], url)
        assert [client.ask(BODY[70_000:]).status for client in clients[-2:]] == [200, 200]
        assert sqlite_connections(node) - before < UPLOADS * 2 // 3
        part = s3.list_parts(**name)["Parts"][0]
        parts = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]}]
        s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})
        for key in ("parts", "whole"):
            assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == BODY
        # The SDK sends a body with a checksum, which the node compares.
        s3.put_object(Bucket=bucket, Key="quick", Body=BODY * 10)
