package volumehttp_test

import (
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/volumehttp"
	"weedd/volume/web/access"
)

// inTrouble is a node that is not well.
type inTrouble struct{ *node }

func (inTrouble) Disks() []volume.DiskReport {
	return []volume.DiskReport{{Dir: "/mnt/<disk>", Disk: "ssd", Max: 9, Used: 2, AllB: 4 << 30, FreeB: 1 << 30, Fenced: "it is slow"}}
}

func (inTrouble) Copies() []volume.CopyReport {
	return []volume.CopyReport{{Volume: 7, State: volume.CopyHealthy, ReadOnly: true, Reason: "by decision", Size: 3 << 20, Files: 12}, {Volume: 8, State: volume.CopyLost}}
}

func (inTrouble) Ready() []string { return []string{"no master leads"} }

func TestThePageSaysHowANodeIs(t *testing.T) {
	t.Parallel()
	path, accept := "/ui/index.html", "*/*"
	get := func(method string, a access.Rules) *httptest.ResponseRecorder {
		api := volumehttp.New(volumehttp.Options{Blobs: inTrouble{&node{}}, Version: "1.2.3", Log: discard(), Access: a, TLS: true, Place: func() volumehttp.Place {
			return volumehttp.Place{Node: volume.Node{ID: "n7", URL: "10.0.0.7:8080", Rack: "r2"}, Masters: []string{"10.0.0.1:9333", "[fd00::2]:9333"}}
		}})
		w := httptest.NewRecorder()
		r := httptest.NewRequest(method, path, nil)
		r.Header.Set("Accept", accept)
		api.Handler().ServeHTTP(w, r)
		return w
	}
	w := get("GET", access.Rules{})
	body := w.Body.String()
	for _, part := range []string{"1.2.3", "no master leads", "/mnt/&lt;disk&gt;", "2 of 9", "1 GiB of 4 GiB", "it is slow", ">7</th>", "3 MiB", "readonly: by decision",
		"<title>weedd 10.0.0.7:8080", "volume server 10.0.0.7:8080", "<code>n7</code>, rack r2", `href="https://10.0.0.1:9333/"`, `href="https://[fd00::2]:9333/"`} {
		if !strings.Contains(body, part) {
			t.Errorf("the page does not say %q:\n%s", part, body)
		}
	}
	if strings.Contains(body, ">8</th>") || strings.Contains(body, "<script") || !strings.Contains(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("%d %v\n%s", w.Code, w.Header(), body)
	}
	if head := get("HEAD", access.Rules{}); head.Code != 200 || head.Body.Len() > 0 || head.Header().Get("Content-Length") != w.Header().Get("Content-Length") {
		t.Errorf("HEAD: %d %v", head.Code, head.Header())
	}
	if w := get("GET", access.Rules{WriteKey: []byte("k")}); w.Code != 400 || !strings.Contains(w.Body.String(), "because access.write_key is set") {
		t.Errorf("with a key: %d %s", w.Code, w.Body)
	}
	for _, path = range []string{"/", "/ui", "/ui/"} {
		for browser, status := range map[string]int{"*/*": 400, "text/html,application/xhtml+xml,*/*;q=0.8": 200} {
			accept = browser
			elsewhere := access.Rules{Monitor: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
			if open, key, listed := get("GET", access.Rules{}), get("GET", access.Rules{WriteKey: []byte("k")}), get("GET", elsewhere); open.Code != status || key.Code != 400 || status == 200 && listed.Code != 401 {
				t.Errorf("%s, Accept %s: %d, with a key %d, from an address that is not listed %d", path, accept, open.Code, key.Code, listed.Code)
			}
		}
	}
}
