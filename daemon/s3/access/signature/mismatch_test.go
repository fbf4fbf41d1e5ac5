package signature

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestAMismatchNamesTheHeaderThatAProxyHasChanged(t *testing.T) {
	const accepted = "Accept-Encoding: identity\r\n"
	for _, c := range []struct{ old, new, want string }{
		{accepted, "Accept-Encoding: gzip, br\r\n", `changed the signed header Accept-Encoding to "gzip, br"`},
		{accepted, "", `removed the signed header "accept-encoding"`},
		{"Host: s3.test\r\n", "Host: node:9000\r\nX-Forwarded-Host: s3.test\r\n", `Host from "s3.test" to "node:9000"`},
		{"/b/k", "/k", "Check the secret key, and that no proxy"},
	} {
		r := must(http.NewRequest("GET", "http://s3.test/b/k", nil))
		r.Header.Set("Accept-Encoding", "identity")
		changed := strings.Replace(string(wire(amazonHeader(r, ""))), c.old, c.new, 1)
		if _, _, err := accept(must(parseWire([]byte(changed))), time.Now()); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q for %q: %v", c.new, c.old, err)
		}
	}

	r := amazonHeader(must(http.NewRequest("GET", "http://s3.test/b/k", nil)), "")
	r.Header.Set("Accept-Encoding", "gzip")
	if err := must(Parse(r, "", time.Now())).Verify("a wrong secret"); strings.Contains(fmt.Sprint(err), "probably") {
		t.Errorf("with a header that is not signed: %v", err)
	}
}
