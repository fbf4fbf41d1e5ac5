package volumehttp_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/volumehttp"
	"weedd/volume/volumetest"
	"weedd/volume/web/access"
)

// Until its volume is compacted, a deleted file can be read by clients that may write. Others
// get what they would get without asking for it, also from a node that forwards the read.
func TestDeletedFilesAreForWhoMayWrite(t *testing.T) {
	t.Parallel()
	keys := access.Rules{WriteKey: []byte("w"), ReadKey: []byte("r"), WriteLife: time.Minute}
	write, read := keys.Token("1,01deadbeef", true), keys.Token("1,01deadbeef", false)
	for _, c := range []struct {
		why    string
		access access.Rules
		auth   string
		query  string
		status int
	}{
		{"without keys", access.Rules{}, "", "", 200},
		{"a caller that is listed", access.Rules{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}, "", "", 200},
		{"a caller that is not", access.Rules{Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, "", "", 404},
		{"with a token for reading", keys, read, "", 404},
		{"without a token for writing", access.Rules{WriteKey: keys.WriteKey}, "", "", 404},
		{"saying that a node forwards it", access.Rules{WriteKey: keys.WriteKey}, "", "&proxied=false&readDeleted=true", 404},
		{"with both tokens", keys, write, "&jwt=" + strings.TrimPrefix(read, "Bearer "), 200},
	} {
		s := newSingle(t, volumehttp.Options{})
		open := s.base
		handler := func(n *node, of func(*volumehttp.API) http.Handler) string {
			api := volumehttp.New(volumehttp.Options{Blobs: n, Log: discard(), Access: c.access})
			srv := httptest.NewServer(of(api))
			t.Cleanup(func() { srv.Close(); api.Close() })
			return srv.URL
		}
		s.node.addr = volume.Node{URL: strings.TrimPrefix(handler(s.node, (*volumehttp.API).PeerHandler), "http://")}
		other := &node{Blobs: volumetest.NewBlobs(2), others: map[volume.ID]*node{1: s.node}}
		for _, n := range []*node{s.node, other} {
			for base, status := range map[string]int{handler(n, (*volumehttp.API).Handler): c.status, handler(n, (*volumehttp.API).PublicHandler): 404} {
				ask := func(status int) {
					t.Helper()
					s.base = base
					defer func() { s.base = open }()
					for _, yes := range []string{"true", "True"} {
						if resp, body := s.do("GET", "/1,01deadbeef?readDeleted="+yes+c.query, "", "Authorization", c.auth); resp.StatusCode != status || status == 200 && body != "content" {
							t.Errorf("%s: %d %q, want %d", c.why, resp.StatusCode, body, status)
						}
					}
				}
				s.must(201, "PUT", "/1,01deadbeef", "content")
				ask(200)
				s.must(202, "DELETE", "/1,01deadbeef", "")
				ask(status)
			}
		}
	}
}

func TestBooleansInAnySpelling(t *testing.T) {
	t.Parallel()
	s := newSingle(t, volumehttp.Options{})
	s.must(201, "PUT", "/1/01deadbeef/a.txt", "content")
	const manifest = `{"chunks":[{"fid":"1,01deadbeef","size":7}]}`
	for i, word := range [][2]string{{"true", "false"}, {"True", "False"}, {"TRUE", "FALSE"}, {"1", "0"}, {"yes", "no"}, {"on", "off"}} {
		yes, no, fid := word[0], word[1], fmt.Sprintf("/1,1%ddeadbeef", i)
		for value, want := range map[string]string{yes: "attachment; filename=a.txt", no: "inline; filename=a.txt"} {
			if resp, _ := s.do("GET", "/1,01deadbeef?dl="+value, ""); resp.Header.Get("Content-Disposition") != want {
				t.Errorf("dl=%s: %v", value, resp.Header)
			}
		}
		s.must(409, "PUT", "/1,01deadbeef?create="+yes, "other")
		s.must(201, "PUT", fid+"?cm="+yes, manifest)
		for value, want := range map[string]string{yes: "content", no: manifest} {
			if _, body := s.do("GET", fid+"?cm="+value, ""); body != want {
				t.Errorf("cm=%s: %q", value, body)
			}
		}
	}
}
