# shellcheck shell=bash
keys=$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY
export MC_HOST_one=${ONE/\/\////$keys@} MC_HOST_two=${TWO/\/\////$keys@} MC_HOST_secure=${SECURE/\/\////$keys@} SSL_CERT_FILE=$CERTIFICATE

mc mb one/mc-tree
mc mirror "$TREE" two/mc-tree/tree
mc cp --recursive one/mc-tree/tree/ one/mc-tree/copy/
mc mirror secure/mc-tree/copy back
diff -r "$TREE" back
mc pipe --part-size 5MiB secure/mc-tree/piped <"$TREE/large" # of unknown length
mc cat one/mc-tree/piped | cmp - "$TREE/large"
mc stat two/mc-tree/piped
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
