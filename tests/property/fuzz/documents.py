"""Sound documents of S3, to be changed."""

XSI = b'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'
ACL = (
    b"<AccessControlPolicy><Owner><ID>root</ID></Owner><AccessControlList><Grant><Grantee "
    + XSI
    + b' xsi:type="CanonicalUser"><ID>root</ID></Grantee><Permission>READ</Permission></Grant>'
    b"</AccessControlList></AccessControlPolicy>"
)
COMPLETE = (
    b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>&quot;"
    + b"0" * 32
    + b"&quot;</ETag><ChecksumCRC32>AAAAAA==</ChecksumCRC32></Part></CompleteMultipartUpload>"
)
DELETE = (
    b"<Delete><Quiet>true</Quiet><Object><Key>k</Key><VersionId>null</VersionId><ETag>x</ETag>"
    b"<Size>1</Size><LastModifiedTime>Wed, 12 Aug 2026 10:00:00 GMT</LastModifiedTime></Object>"
    b"</Delete>"
)
LOCATION = (
    b"<CreateBucketConfiguration><LocationConstraint>us-east-1</LocationConstraint>"
    b"<Tags><Tag><Key>a</Key><Value>b</Value></Tag></Tags></CreateBucketConfiguration>"
)
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
TAGGING = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
CORS = (
    b"<CORSConfiguration><CORSRule><AllowedOrigin>https://*.x.org</AllowedOrigin>"
    b"<AllowedMethod>GET</AllowedMethod><AllowedHeader>*</AllowedHeader>"
    b"<MaxAgeSeconds>5</MaxAgeSeconds></CORSRule></CORSConfiguration>"
)
LIFECYCLE = (
    b"<LifecycleConfiguration><Rule><ID>r</ID><Filter><And><Prefix>a</Prefix><Tag><Key>k</Key>"
    b"<Value>v</Value></Tag><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan></And></Filter>"
    b"<Status>Enabled</Status><Expiration><Days>3</Days></Expiration></Rule><Rule><Filter/>"
    b"<Status>Enabled</Status><Expiration><Date>2027-01-01T00:00:00Z</Date></Expiration></Rule>"
    b"</LifecycleConfiguration>"
)
REPLICATION = (
    b"<ReplicationConfiguration><Role>r</Role><Rule><ID>a</ID><Priority>1</Priority>"
    b"<Status>Enabled</Status><Filter><Prefix>a</Prefix></Filter><Destination>"
    b"<Bucket>arn:aws:s3:::other</Bucket></Destination><DeleteMarkerReplication>"
    b"<Status>Disabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>"
)
ENCRYPTION = (
    b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
    b"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>"
    b"</ServerSideEncryptionConfiguration>"
)
LOCK = (
    b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    b"<DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    b"</ObjectLockConfiguration>"
)
RETENTION = (
    b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2036-01-01T00:00:00Z</RetainUntilDate>"
    b"</Retention>"
)
HOLD = b"<LegalHold><Status>ON</Status></LegalHold>"
OWNERSHIP = (
    b"<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred</ObjectOwnership></Rule>"
    b"</OwnershipControls>"
)
BLOCK = (
    b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>"
    b"</PublicAccessBlockConfiguration>"
)
POLICY = (
    b'{"Version":"2012-10-17","Statement":[{"Sid":"a","Effect":"Allow","Principal":{"AWS":"*"},'
    b'"Action":["s3:GetObject"],"Resource":"arn:aws:s3:::fuzz-0/*","Condition":{"IpAddress":'
    b'{"aws:SourceIp":"10.0.0.0/8"},"NumericLessThan":{"s3:signatureAge":"5"}}}]}'
)
FORM = (
    b'--b\r\nContent-Disposition: form-data; name="key"\r\n\r\na/${filename}\r\n--b\r\n'
    b'Content-Disposition: form-data; name="x-amz-meta-a"\r\n\r\nb\r\n--b\r\n'
    b'Content-Disposition: form-data; name="Content-Type"\r\n\r\ntext/plain\r\n--b\r\n'
    b'Content-Disposition: form-data; name="file"; filename="x"\r\n\r\ncontent\r\n--b--\r\n'
)
BY_SUB_RESOURCE = {
    "acl": ACL, "cors": CORS, "delete": DELETE, "encryption": ENCRYPTION, "legal-hold": HOLD,
    "lifecycle": LIFECYCLE, "object-lock": LOCK, "ownershipControls": OWNERSHIP, "policy": POLICY,
    "publicAccessBlock": BLOCK, "replication": REPLICATION, "retention": RETENTION,
    "tagging": TAGGING, "uploadId": COMPLETE, "versioning": VERSIONING, "": LOCATION,
}  # fmt: skip
ENOUGH_XML = tuple(BY_SUB_RESOURCE.values())
