# shellcheck shell=sh
# Applications get service accounts of root. The second run fails, since they exist.
set -e
export MC_HOST_minio="http://$MINIO_ROOT_USER:$MINIO_ROOT_PASSWORD@${ENDPOINT#http://}"
echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::data/*"]}]}' >read.json
mc admin user svcacct add minio "$MINIO_ROOT_USER" --access-key viewer --secret-key made-up-viewer --policy read.json --name viewer
mc admin accesskey create minio/ --access-key nightly --secret-key made-up-nightly --expiry-duration 24h --policy read.json
mc admin user svcacct info --policy minio viewer | grep s3:GetObject
mc admin user svcacct info minio viewer | grep no-expiry
mc admin user svcacct ls minio "$MINIO_ROOT_USER" | grep viewer
mc admin accesskey ls minio | grep 'nightly.*hours from now'
