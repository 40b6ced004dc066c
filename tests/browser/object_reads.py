"""Read an object that a browser test has stored."""


def read(client, key):
    try:
        return client.get_object(Bucket="photos", Key=key)["Body"].read().decode()
    except client.exceptions.ClientError:
        return None
