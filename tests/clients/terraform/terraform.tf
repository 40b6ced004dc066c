# More settings than the example of docs/reference/terraform.md has. Its provider stands before this.
locals { names = toset(["one", "two"]) }

resource "aws_s3_bucket" "b" {
  for_each      = local.names
  bucket        = "wide-${each.key}"
  force_destroy = true
}
resource "aws_s3_bucket_versioning" "one" {
  bucket = aws_s3_bucket.b["one"].id
  versioning_configuration { status = "Enabled" }
}
resource "aws_s3_bucket_versioning" "two" {
  bucket = aws_s3_bucket.b["two"].id
  versioning_configuration { status = "Suspended" }
}
resource "aws_s3_bucket_ownership_controls" "two" {
  bucket = aws_s3_bucket.b["two"].id
  rule { object_ownership = "BucketOwnerPreferred" }
}
resource "aws_s3_bucket_acl" "two" {
  bucket     = aws_s3_bucket.b["two"].id
  acl        = "private"
  depends_on = [aws_s3_bucket_ownership_controls.two]
}
resource "aws_s3_bucket_request_payment_configuration" "two" {
  bucket = aws_s3_bucket.b["two"].id
  payer  = "BucketOwner"
}
resource "aws_s3_bucket_public_access_block" "two" {
  bucket                  = aws_s3_bucket.b["two"].id
  block_public_acls       = true
  ignore_public_acls      = true
  block_public_policy     = true
  restrict_public_buckets = true
}
resource "aws_s3_bucket_cors_configuration" "two" {
  bucket = aws_s3_bucket.b["two"].id
  cors_rule {
    id              = "first"
    allowed_methods = ["GET", "HEAD", "PUT", "POST", "DELETE"]
    allowed_origins = ["*"]
  }
  cors_rule {
    allowed_methods = ["GET"]
    allowed_origins = ["https://a.example", "https://*.b.example"]
    max_age_seconds = 0
  }
}
resource "aws_s3_bucket_server_side_encryption_configuration" "two" {
  bucket = aws_s3_bucket.b["two"].id
  rule {
    bucket_key_enabled = true
    apply_server_side_encryption_by_default {
      sse_algorithm     = "aws:kms"
      kms_master_key_id = "alias/aws/s3"
    }
  }
}
resource "aws_s3_bucket_lifecycle_configuration" "one" {
  bucket = aws_s3_bucket.b["one"].id
  rule {
    id     = "prefix-empty"
    status = "Disabled"
    filter { prefix = "" }
    expiration { expired_object_delete_marker = true }
  }
  rule {
    id     = "tag"
    status = "Enabled"
    filter {
      tag {
        key   = "kind"
        value = "temporary"
      }
    }
    expiration { date = "2030-01-01T00:00:00Z" }
  }
  rule {
    id     = "and"
    status = "Enabled"
    filter {
      and {
        prefix                   = "logs/"
        object_size_greater_than = 1000
        object_size_less_than    = 100000000
        tags = {
          a = "1"
          b = "2"
        }
      }
    }
    transition {
      days          = 30
      storage_class = "STANDARD_IA"
    }
    transition {
      days          = 60
      storage_class = "GLACIER"
    }
    transition {
      days          = 200
      storage_class = "DEEP_ARCHIVE"
    }
    noncurrent_version_transition {
      noncurrent_days           = 30
      newer_noncurrent_versions = 3
      storage_class             = "GLACIER_IR"
    }
    noncurrent_version_expiration {
      noncurrent_days           = 60
      newer_noncurrent_versions = 5
    }
  }
  rule {
    id     = "size"
    status = "Enabled"
    filter { object_size_greater_than = 500 }
    transition {
      days          = 0
      storage_class = "INTELLIGENT_TIERING"
    }
  }
  depends_on = [aws_s3_bucket_versioning.one]
}
resource "aws_s3_bucket_lifecycle_configuration" "two" {
  bucket                                 = aws_s3_bucket.b["two"].id
  transition_default_minimum_object_size = "varies_by_storage_class"
  rule {
    id     = "old-form"
    status = "Enabled"
    prefix = "tmp/"
    expiration { days = 1 }
  }
}
resource "aws_s3_bucket_replication_configuration" "one" {
  bucket = aws_s3_bucket.b["one"].id
  role   = "arn:aws:iam::000000000000:role/replication"
  rule {
    id       = "tags"
    priority = 2
    status   = "Enabled"
    filter {
      and {
        prefix = "public/"
        tags   = { kind = "public" }
      }
    }
    delete_marker_replication { status = "Disabled" }
    destination {
      bucket        = "arn:aws:s3:eu-west-1::wide-one"
      storage_class = "STANDARD_IA"
      replication_time {
        status = "Enabled"
        time { minutes = 15 }
      }
      metrics {
        status = "Enabled"
        event_threshold { minutes = 15 }
      }
    }
    source_selection_criteria {
      replica_modifications { status = "Enabled" }
    }
  }
  rule {
    id       = "tag"
    priority = 1
    status   = "Disabled"
    filter {
      tag {
        key   = "kind"
        value = "mine"
      }
    }
    delete_marker_replication { status = "Disabled" }
    existing_object_replication { status = "Enabled" }
    destination { bucket = "arn:aws:s3:eu-west-1::wide-one" }
  }
  depends_on = [aws_s3_bucket_versioning.one]
}
resource "aws_s3_bucket_policy" "one" {
  bucket = aws_s3_bucket.b["one"].id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { AWS = "*" }
      Action    = ["s3:*"]
      Resource  = [aws_s3_bucket.b["one"].arn, "${aws_s3_bucket.b["one"].arn}/*"]
      Condition = { Bool = { "aws:SecureTransport" = "false" } }
    }]
  })
}
resource "aws_s3_object" "plain" {
  bucket                 = aws_s3_bucket.b["one"].id
  key                    = "plain/ä b+c.txt"
  source                 = "${path.module}/main.tf"
  etag                   = filemd5("${path.module}/main.tf")
  cache_control          = "max-age=60"
  content_disposition    = "inline"
  content_encoding       = "identity"
  content_language       = "en"
  metadata               = { owner = "web" }
  server_side_encryption = "AES256"
  checksum_algorithm     = "SHA256"
  storage_class          = "STANDARD_IA"
}
resource "aws_s3_object" "cold" {
  for_each      = toset(["GLACIER", "DEEP_ARCHIVE", "GLACIER_IR"])
  bucket        = aws_s3_bucket.b["two"].id
  key           = each.key
  content       = "cold"
  storage_class = each.key
}
resource "aws_s3_object" "listed" {
  bucket     = aws_s3_bucket.b["two"].id
  key        = "listed"
  content    = "listed"
  acl        = "private"
  depends_on = [aws_s3_bucket_ownership_controls.two]
}
resource "aws_s3_bucket" "locked" {
  bucket              = "wide-locked"
  object_lock_enabled = true
  force_destroy       = true
}
resource "aws_s3_object" "locked" {
  bucket                        = aws_s3_bucket.locked.id
  key                           = "held"
  content                       = "held"
  object_lock_legal_hold_status = "ON"
  object_lock_mode              = "GOVERNANCE"
  object_lock_retain_until_date = "2027-12-31T23:59:59Z"
  force_destroy                 = true
}
