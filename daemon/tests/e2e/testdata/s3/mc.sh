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
