# shellcheck shell=bash
# aws, rclone and mc store and read with a key of their own (SSE-C), and read what the others have stored.
head -c 32 /dev/urandom >first.key
head -c 32 /dev/urandom >second.key
export AWS_ENDPOINT_URL=$SECURE AWS_CA_BUNDLE=$CERTIFICATE SSL_CERT_FILE=$CERTIFICATE AWS_DEFAULT_REGION=us-east-1
export MC_HOST_secure=${SECURE/\/\////$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY@}
export RCLONE_CONFIG=/dev/null RCLONE_RETRIES=1 RCLONE_S3_UPLOAD_CUTOFF=5M RCLONE_S3_PROVIDER=Other RCLONE_S3_ENV_AUTH=true RCLONE_S3_ENDPOINT=$SECURE
RCLONE_S3_SSE_CUSTOMER_KEY_BASE64=$(base64 first.key)
export RCLONE_S3_SSE_CUSTOMER_ALGORITHM=AES256 RCLONE_S3_SSE_CUSTOMER_KEY_BASE64
forMC=secure/secrets/=$(od -An -v -tx1 first.key | tr -d ' \n')
withKey=(--sse-c AES256 --sse-c-key fileb://first.key)

aws s3 mb s3://secrets
aws s3 cp --recursive "${withKey[@]}" "$TREE" s3://secrets/aws
env -u AWS_CA_BUNDLE rclone copy "$TREE" :s3:secrets/rclone
mc mirror --enc-c "$forMC" "$TREE" secure/secrets/mc

aws s3 cp --recursive "${withKey[@]}" s3://secrets by-aws
env -u AWS_CA_BUNDLE rclone copy :s3:secrets by-rclone
mc mirror --enc-c "$forMC" secure/secrets by-mc
for copy in by-*/*; do
  diff -r "$TREE" "$copy"
done

aws s3 cp --sse-c-copy-source AES256 --sse-c-copy-source-key fileb://first.key --sse-c AES256 --sse-c-key fileb://second.key --copy-props none \
  s3://secrets/aws/large s3://secrets/rotated
aws s3 cp --sse-c AES256 --sse-c-key fileb://second.key s3://secrets/rotated - | cmp - "$TREE/large"
if aws s3 cp "${withKey[@]}" s3://secrets/rotated wrong || mc cat secure/secrets/rotated; then
  exit 1
fi
mc rb --force secure/secrets
