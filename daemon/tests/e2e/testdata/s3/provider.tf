terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "tree" {}
variable "team" {}

provider "aws" {
  region                      = "us-east-1"
  s3_use_path_style           = true
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true

  endpoints {
    s3        = var.endpoint
    s3control = var.endpoint
    sts       = var.endpoint
    iam       = var.endpoint
  }

  default_tags {
    tags = { managed = "tofu" }
  }
}

resource "aws_s3_bucket" "site" {
  bucket        = "site"
  force_destroy = true
  tags          = { team = var.team }
}

resource "aws_s3_bucket_versioning" "site" {
  bucket = aws_s3_bucket.site.id
  versioning_configuration {
    status     = "Enabled"
    mfa_delete = "Disabled"
  }
}

resource "aws_s3_bucket_ownership_controls" "site" {
  bucket = aws_s3_bucket.site.id
  rule {
    object_ownership = "BucketOwnerEnforced"
  }
}

resource "aws_s3_bucket_public_access_block" "site" {
  bucket             = aws_s3_bucket.site.id
  block_public_acls  = true
  ignore_public_acls = true
}

resource "aws_s3_bucket_policy" "site" {
  bucket = aws_s3_bucket.site.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = "s3:GetObject", Resource = "${aws_s3_bucket.site.arn}/public/*" }]
  })
}

resource "aws_s3_bucket_website_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  index_document {
    suffix = "small"
  }
  error_document {
    key = "${var.team}.html"
  }
}

resource "aws_s3_bucket_cors_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  cors_rule {
    allowed_origins = ["https://example.org"]
    allowed_methods = ["GET", "PUT"]
    allowed_headers = ["*"]
    expose_headers  = ["ETag"]
    max_age_seconds = 600
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "site" {
  bucket                                 = aws_s3_bucket_versioning.site.bucket
  transition_default_minimum_object_size = "varies_by_storage_class"

  rule {
    id     = "everything"
    status = "Enabled"
    filter {}
    expiration {
      expired_object_delete_marker = false
    }
    noncurrent_version_expiration {
      noncurrent_days           = 3
      newer_noncurrent_versions = 2
    }
    abort_incomplete_multipart_upload {
      days_after_initiation = 7
    }
  }

  rule {
    id     = "logs"
    status = "Enabled"
    filter {
      prefix = "logs/"
    }
    expiration {
      days = 30
    }
  }

  rule {
    id     = "tagged"
    status = "Disabled"
    filter {
      and {
        tags = { temporary = "yes" }
      }
    }
    expiration {
      date = "2100-01-01T00:00:00Z"
    }
  }
}

resource "aws_s3_object" "files" {
  for_each         = toset(["empty", "small", "large"])
  bucket           = aws_s3_bucket_versioning.site.bucket
  key              = "public/${each.key}"
  source           = "${var.tree}/${each.key}"
  content_type     = "application/x-test"
  cache_control    = "max-age=60"
  website_redirect = "/elsewhere"
  metadata         = { origin = "tree" }
  tags             = { team = var.team }
}

resource "aws_s3_bucket" "vault" {
  bucket              = "vault"
  object_lock_enabled = true
  force_destroy       = true
}

resource "aws_s3_bucket_acl" "vault" {
  bucket = aws_s3_bucket.vault.id
  acl    = "private"
}

resource "aws_s3_bucket_object_lock_configuration" "vault" {
  bucket = aws_s3_bucket.vault.id
  rule {
    default_retention {
      mode = "GOVERNANCE"
      days = 1
    }
  }
}

resource "aws_s3_object" "locked" {
  bucket                        = aws_s3_bucket_object_lock_configuration.vault.bucket
  key                           = "contract"
  content                       = "signed"
  checksum_algorithm            = "SHA256"
  object_lock_mode              = "GOVERNANCE"
  object_lock_retain_until_date = "2100-01-01T00:00:00Z"
  object_lock_legal_hold_status = "ON"
  force_destroy                 = true
}

resource "aws_s3_bucket_notification" "site" {
  bucket = aws_s3_bucket.site.id

  queue {
    queue_arn     = "arn:aws:sqs:::tofu"
    events        = ["s3:ObjectCreated:*", "s3:ObjectTagging:Put"]
    filter_prefix = "team%3D${var.team}/"
    filter_suffix = ".log"
  }

  topic {
    id        = "removed"
    topic_arn = "arn:aws:sns:us-east-1:123456789012:tofu"
    events    = ["s3:ObjectRemoved:*"]
  }

  lambda_function {
    lambda_function_arn = "arn:aws:lambda:us-east-1:123456789012:function:tofu"
    events              = ["s3:LifecycleExpiration:*"]
  }
}
