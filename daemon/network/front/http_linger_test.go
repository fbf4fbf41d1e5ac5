package front

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"weedd/volume/web"
)

func refuseEarly(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/later" {
		_, _ = io.CopyN(io.Discard, r.Body, 100<<10)
	}
	web.WriteErrorStatus(w, r, http.StatusRequestEntityTooLarge, "too large")
}

func TestARefusalReachesAClientThatSendsEverythingFirst(t *testing.T) {
	t.Parallel()
	addr := port(t, patient, refuseEarly)
	body := strings.Repeat("x", 24<<20) // more than the kernel buffers
	sized := fmt.Sprintf("Content-Length: %d\r\n\r\n", len(body))
	for what, c := range map[string]struct{ path, head, end string }{
		"of known length":          {"/", sized, ""},
		"refused after some of it": {"/later", sized, ""},
		"on a last request":        {"/", "Connection: close\r\n" + sized, ""},
		"without waiting for 100":  {"/", "Expect: 100-continue\r\n" + sized, ""},
		"both":                     {"/", fmt.Sprintf("Expect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n", len(body)), "\r\n0\r\n\r\n"},
		"in chunks":                {"/", fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n", len(body)), "\r\n0\r\n\r\n"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			conn := send(t, addr, "PUT "+c.path+" HTTP/1.1\r\nHost: x\r\n"+c.head)
			if _, err := io.Copy(conn, io.LimitReader(io.MultiReader(strings.NewReader(body), strings.NewReader(c.end)), 1<<30)); err != nil {
				t.Fatal(err)
			}
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if got, err := io.ReadAll(resp.Body); resp.StatusCode != http.StatusRequestEntityTooLarge || string(got) != `{"error":"too large"}` || err != nil {
				t.Errorf("%s %s: %v", resp.Status, got, err)
			}
		})
	}
}

func TestARefusedClientThatFallsSilentHasItsResponseAndIsDropped(t *testing.T) {
	t.Parallel()
	conn := send(t, port(t, 10*impatient, refuseEarly), "PUT / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 99999999999\r\n\r\n")
	if got, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 413") || !strings.HasSuffix(string(got), `"too large"}`) {
		t.Errorf("%q: %v", got, err)
	}
}

func TestOnlyTheirSizeLimitsTheHeaders(t *testing.T) {
	t.Parallel()
	conn := send(t, port(t, patient, refuseEarly), "GET / HTTP/1.1\r\nHost: x\r\n"+strings.Repeat("X-Amz-Meta-A: b\r\n", 1000)+"\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("the handler has not answered: %s", resp.Status)
	}
}
