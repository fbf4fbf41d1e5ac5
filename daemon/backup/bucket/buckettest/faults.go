// Package buckettest plays a server of S3 with faults. Its proxy also gives them to a real one.
package buckettest

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"weedd/volume/base/pace"
)

// Fault answers a request in place of the server.
type Fault func(w http.ResponseWriter, r *http.Request, server http.Handler)

// Faults are those that must cost only time, by their names.
var Faults = map[string]Fault{
	"503": func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		refuse(w, http.StatusServiceUnavailable, "SlowDown")
	},
	"404 of a proxy": func(w http.ResponseWriter, r *http.Request, _ http.Handler) { http.NotFound(w, r) },
	"page of a proxy": func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		_, _ = io.WriteString(w, "<html><body>Back soon</body></html>")
	},
	"reset": Reset,
	"lost answer": func(_ http.ResponseWriter, r *http.Request, server http.Handler) {
		server.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	},
	"broken body": func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		sendHalf(w, r, server, false)
		panic(http.ErrAbortHandler)
	},
	"short body": func(w http.ResponseWriter, r *http.Request, server http.Handler) { sendHalf(w, r, server, true) },
	"slow": func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		pace.Sleep(r.Context(), time.Second)
		rest := sendHalf(w, r, server, false)
		pace.Sleep(r.Context(), time.Second)
		_, _ = w.Write(rest)
	},
	"frozen": Freeze,
	"frozen body": func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if rest := sendHalf(w, r, server, false); len(rest) > 0 {
			Freeze(w, r, server)
		}
	},
}

// Reset closes the connection.
func Reset(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

// Freeze sends nothing until the client gives up.
func Freeze(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body) // only then does net/http notice that the client has gone
	<-r.Context().Done()
}

// sendHalf sends the first half of the server's answer, and returns the other. With asWhole, the header
// announces only that half.
func sendHalf(w http.ResponseWriter, r *http.Request, server http.Handler, asWhole bool) (rest []byte) {
	answer := httptest.NewRecorder()
	server.ServeHTTP(answer, r)
	body := answer.Body.Bytes()
	maps.Copy(w.Header(), answer.Header())
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	if asWhole {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)/2))
	}
	w.WriteHeader(answer.Code)
	_, _ = w.Write(body[:len(body)/2])
	_ = http.NewResponseController(w).Flush()
	return body[len(body)/2:]
}

// Proxy counts the requests to a server, and injects faults. Safe for concurrent use.
type Proxy struct {
	Server http.Handler

	mu     sync.Mutex
	count  int
	choose func(n int, r *http.Request) Fault
}

// Inject has choose return the fault of each further request, or nil. It counts them from 0 again. Calls of
// choose do not overlap. With nil there are no faults.
func (p *Proxy) Inject(choose func(n int, r *http.Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count, p.choose = 0, choose
}

// Requests returns how many have come since Inject.
func (p *Proxy) Requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var fault Fault
	p.mu.Lock()
	if p.choose != nil {
		fault = p.choose(p.count, r)
	}
	p.count++
	p.mu.Unlock()
	if fault == nil {
		p.Server.ServeHTTP(w, r)
	} else {
		fault(w, r, p.Server)
	}
}

// Outage returns a choice for Inject: all requests get the fault, for a time from the request first on.
func Outage(first int, lasts time.Duration, fault Fault) func(int, *http.Request) Fault {
	var ends time.Time
	return func(n int, _ *http.Request) Fault {
		if n == first {
			ends = time.Now().Add(lasts)
		}
		if time.Now().Before(ends) {
			return fault
		}
		return nil
	}
}
