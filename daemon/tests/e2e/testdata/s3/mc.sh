# shellcheck shell=bash
keys=$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY
export MC_HOST_one=${ONE/\/\////$keys@} MC_HOST_two=${TWO/\/\////$keys@} MC_HOST_secure=${SECURE/\/\////$keys@} SSL_CERT_FILE=$CERTIFICATE

mc mb one/mc-tree
mc encrypt set sse-s3 one/mc-tree
mc encrypt info two/mc-tree | grep sse-s3
mc mirror --enc-s3 two/mc-tree "$TREE" two/mc-tree/tree
mc cp --recursive one/mc-tree/tree/ one/mc-tree/copy/
mc mirror secure/mc-tree/copy back
diff -r "$TREE" back
mc pipe --part-size 5MiB secure/mc-tree/piped <"$TREE/large" # of unknown length
mc cat one/mc-tree/piped | cmp - "$TREE/large"
mc stat two/mc-tree/piped | grep SSE-S3
mc rb --force two/mc-tree

mc mb one/mc-versions
mc version enable two/mc-versions
echo first | mc pipe one/mc-versions/a
echo second | mc pipe two/mc-versions/a
mc rm one/mc-versions/a
test "$(mc ls --versions secure/mc-versions | grep -c ' a$')" = 3
mc undo one/mc-versions/a --last 2 --force
test "$(mc cat two/mc-versions/a)" = first
mc rm one/mc-versions/a
mc rb --force two/mc-versions

mc mb one/minio # where MinIO has its API for admins
echo text | mc pipe --tags keep=yes --attr Color=red one/minio/admin/kept
echo text | mc pipe two/minio/other.zip
test "$(mc find two/minio --tags keep=yes --metadata color=red)" = two/minio/admin/kept
test "$(mc find --versions secure/minio --tags keep= --print '{base}' | cut -d ' ' -f 1)" = other.zip
mc admin user add one bob bobsecret123 2>refusal && exit 1
grep 'weedd s3 key add NAME --admin' refusal
mc admin config get two notify_webhook 2>refusal && exit 1
grep 'weedd s3 target add' refusal
mc ls --zip one/minio/other.zip && exit 1
mc rm --force --purge one/minio/admin && exit 1
mc stat two/minio | grep 'Total size: 10 B'
test "$(curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$keys" "$ONE/minio/admin/kept")" = text
mc rb --force one/minio

mc mb --with-lock one/mc-vault
mc retention set --default governance 1d two/mc-vault
mc cp "$TREE/small" one/mc-vault/a
mc retention info two/mc-vault/a | grep GOVERNANCE
mc rb --force one/mc-vault && exit 1
mc retention set --bypass governance 2d one/mc-vault/a
mc retention clear two/mc-vault/a
mc legalhold set one/mc-vault/a
mc legalhold info two/mc-vault/a | grep ON
mc rb --force one/mc-vault && exit 1
mc legalhold clear two/mc-vault/a
mc rb --force one/mc-vault

export MC_HOST_anonymous=$TWO
mc mb one/mc-open
mc cp "$TREE/small" one/mc-open/pub/a
mc anonymous set download one/mc-open
mc anonymous get two/mc-open | grep download
mc cat anonymous/mc-open/pub/a | cmp - "$TREE/small"
mc cp "$TREE/small" anonymous/mc-open/b && exit 1
mc anonymous set upload one/mc-open
mc anonymous get two/mc-open | grep upload
mc pipe --part-size 5MiB anonymous/mc-open/b <"$TREE/large"
mc cat anonymous/mc-open/b && exit 1
mc anonymous set public one/mc-open
mc anonymous get two/mc-open | grep public
mc cat anonymous/mc-open/b | cmp - "$TREE/large"
mc anonymous set none one/mc-open
mc anonymous get two/mc-open | grep private
mc cat anonymous/mc-open/pub/a && exit 1
mc anonymous set download one/mc-open/pub
mc ls anonymous/mc-open/pub | grep pub
mc cat anonymous/mc-open/pub/a | cmp - "$TREE/small"
mc cat anonymous/mc-open/b && exit 1
mc rb --force one/mc-open

mc mb one/mc-rules
mc ilm rule add --prefix tmp/ --expire-days 1 one/mc-rules
mc ilm rule add --tags 'a=b&c=d' --size-gt 1KiB --noncurrent-expire-days 2 --noncurrent-expire-newer 3 two/mc-rules
mc ilm rule add --expire-delete-marker one/mc-rules
mc ilm rule ls two/mc-rules | grep tmp/
mc cp "$TREE/small" one/mc-rules/tmp/a
mc stat two/mc-rules/tmp/a | grep Expiration
mc ilm rule rm --all --force one/mc-rules
mc rb --force one/mc-rules

weedd s3 target add mc --webhook "$RECEIVER" --form minio --bearer >token
arn=arn:minio:sqs::mc:webhook
mc mb one/mc-events
mc event add one/mc-events $arn --prefix a/ # with its default events, which include reads
mc event add two/mc-events $arn --prefix a/ && exit 1
mc event add two/mc-events $arn --prefix a/ --ignore-existing
mc event add two/mc-events $arn --prefix b/ --suffix .txt --event put
mc event add one/mc-events $arn --prefix c/ --event get && exit 1
mc event add one/mc-events arn:minio:sqs::missing:webhook && exit 1
test "$(mc event ls secure/mc-events | grep -c $arn)" = 2
mc cp "$TREE/small" one/mc-events/b/small.txt
await_event mc-events/b/small.txt
grep -F "Bearer $(cat token)" "$RECEIVED"
mc event rm one/mc-events $arn --prefix b/ --suffix .txt --event put
mc event ls two/mc-events | grep 's3:ObjectAccessed:.*prefix="a/"'
mc event rm one/mc-events --force
test -z "$(mc event ls two/mc-events)"
weedd s3 target remove mc --yes
mc rb --force one/mc-events
