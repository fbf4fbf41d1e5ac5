# shellcheck shell=sh
# It removes what an earlier run has left, and ends rights again.
mc alias set local "$ENDPOINT" "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD"
mc admin user svcacct rm local job
mc admin user rm local worker
mc admin policy rm local uploads
set -e
echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:PutObject"],"Resource":["arn:aws:s3:::data/ann/*"]},{"Effect":"Allow","Action":["admin:ServerInfo"]}]}' >uploads.json
mc admin policy create local uploads uploads.json
mc admin user add local worker made-up-worker
mc admin policy attach local uploads consoleAdmin --user worker
mc admin policy detach local consoleAdmin --user worker
mc admin user svcacct add local worker --access-key job --secret-key made-up-job
mc admin user svcacct disable local job
mc admin user svcacct enable local job
mc admin user add local retired made-up-retired
mc admin policy attach local readwrite --user retired
mc admin user enable local retired
mc admin user disable local retired
mc admin group add local former retired
mc admin group rm local former retired
mc admin group rm local former
