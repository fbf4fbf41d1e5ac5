// Package minioadmin answers the calls of MinIO's API for admins, which weedd lacks. It tells them from requests to
// a bucket named minio, and refuses each with the command of weedd that does the same.
package minioadmin

import (
	"encoding/json"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
)

// Advice says what to do in place of some calls.
type Advice struct {
	calls   string // separated by white space
	Instead string // with weedd's commands in backquotes
}

// AllAdvice covers what mc sends, and more.
var AllAdvice = []Advice{
	{"info storageinfo datausageinfo metrics scanner top pools healthinfo", "Use `weedd status`, and `weedd s3 bucket list` for the sizes of buckets."},
	{"add-user", "Use `weedd s3 key add NAME --access-key NAME --secret-file FILE`."},
	{"remove-user", "Use `weedd s3 key remove NAME`."},
	{"list-users user-info accountinfo", "Use `weedd s3 key list`."},
	{"set-user-status", "Use `weedd s3 key disable NAME` or `weedd s3 key enable NAME`."},
	{"temporary-account-info revoke-tokens", "Sessions are not stored. `weedd s3 key disable NAME` ends those of a key."},
	{"add-service-account", "Use `weedd s3 key access add NAME`."},
	{"list-service-accounts list-access-keys-bulk info-service-account info-access-key", "Use `weedd s3 key access list`."},
	{"update-service-account", "Use `weedd s3 key access deactivate NAME ID` or `weedd s3 key access activate NAME ID`. For a new secret, use `weedd s3 key access add NAME`."},
	{"delete-service-account", "Use `weedd s3 key access remove NAME ID`."},
	{"group groups update-group-members set-group-status", "There are no groups. Give each key the policy, with `weedd s3 key policy put NAME POLICY FILE`."},
	{"add-canned-policy set-user-or-group-policy idp/builtin/policy/attach",
		"A policy belongs to one key: use `weedd s3 key policy put NAME POLICY FILE`. In place of readwrite, use `weedd s3 key set NAME --all-buckets own`."},
	{"remove-canned-policy idp/builtin/policy/detach", "Use `weedd s3 key policy remove NAME POLICY`."},
	{"list-canned-policies info-canned-policy idp/builtin", "Use `weedd s3 key policy list NAME` and `weedd s3 key policy show NAME POLICY`."},
	{"idp idp-config", "For OpenID Connect, set s3.issuers and use `weedd s3 key trust NAME --issuer URL --audience AUDIENCE --claim NAME=VALUE`. There is no LDAP."},
	{"set-bucket-quota", "Use `weedd s3 bucket set BUCKET --quota-bytes 1TiB`."},
	{"get-bucket-quota", "Use `weedd s3 bucket list`."},
	{"config get-config-kv set-config-kv del-config-kv help-config-kv list-config-history-kv clear-config-history-kv restore-config-history-kv",
		"Each node has a configuration, which `weedd config show` prints. For webhooks, use `weedd s3 target add NAME --webhook URL --form minio`."},
	{"site-replication replication set-remote-target list-remote-targets remove-remote-target bandwidth",
		"Use `weedd s3 target add NAME --replica URL --bucket BUCKET --credentials FILE` and `weedd s3 target list`."},
	{"export-iam export-bucket-metadata", "Use `weedd backup DIR`, which saves keys, buckets and objects."},
	{"import-iam import-iam-v2 import-bucket-metadata", "Use `weedd s3 import URL --credentials FILE --users` with the URL of MinIO, or `weedd restore DIR` for a backup of weedd."},
	{"heal background-heal", "Lost copies are rebuilt without a command. `weedd s3 check` finds objects whose data is missing."},
	{"pools/decommission pools/cancel", "Use `weedd drain NODE`."},
	{"rebalance", "Use `weedd balance`."},
	{"service update", "Restart or upgrade one node after another, and wait for each with `weedd ready`."},
	{"trace log", "Use `weedd events` or `weedd s3 watch BUCKET`. The file in s3.audit_log has every request."},
	{"kms key", "Use `weedd s3 encryption status` and `weedd s3 encryption use`."},
	{"speedtest", "Use `weedd bench`."},
	{"tier tier-stats", "There is one storage class. `weedd code` makes old data take less space."},
	{"start-job list-jobs status-job describe-job cancel-job", "There are no batch jobs. To copy a bucket, use `weedd s3 target add NAME --mirror URL --bucket BUCKET --credentials FILE`."},
}

// Call is the path of a call after its version, as in "add-user".
type Call string

// callPath captures at most four parts, which is as many as the advice depends on.
var callPath = regexp.MustCompile(`^/minio/(?:admin/v[3-9]|kms/v1)/([^/]+(?:/[^/]+){0,3})`)

// CallOf returns the call that r makes, or "" if it is a request of S3. A key of the bucket minio is taken for a call
// only if it has the path of a known one, or if MinIO's library for admins asks for it.
func CallOf(r *http.Request) Call {
	match := callPath.FindStringSubmatch(r.URL.Path)
	if match == nil || Call(match[1]).advice() == "" && !strings.Contains(r.UserAgent(), "madmin-go/") {
		return ""
	}
	return Call(match[1])
}

// advice returns that of the longest path that c begins with, or "".
func (c Call) advice() string {
	for known := string(c); known != "." && known != "/"; known = path.Dir(known) {
		for _, a := range AllAdvice {
			if slices.Contains(strings.Fields(a.calls), known) {
				return a.Instead
			}
		}
	}
	return ""
}

// Refusal returns the error of c. It tells nothing of the store, so it needs no signature.
func (c Call) Refusal() error {
	sentences := strings.TrimSpace("weedd does not have MinIO's API for admins. " + c.advice())
	return s3error.New(s3error.NotImplemented, "%s For more, see `weedd s3 --help`.", sentences)
}

// SendError sends an error in JSON, which is all that older releases of mc read.
func SendError(w http.ResponseWriter, status int, e *s3error.Error, requestID string) error {
	return send(w, status, map[string]string{"Code": string(e.Code), "Message": e.Message, "RequestId": requestID})
}

func send(w http.ResponseWriter, status int, document any) error {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	return json.NewEncoder(w).Encode(document)
}
