package front

import (
	"io"
	"net/http"
	"time"
)

const (
	// maxLinger is how long the rest of a refused body is accepted, and maxLingerSilence how long
	// nothing of it may arrive.
	maxLinger        = 5 * time.Minute
	maxLingerSilence = 5 * time.Second
	// maxLingerAtStop is maxLinger for a server that is about to stop.
	maxLingerAtStop = time.Second
)

// linger sends a response that was given before the whole request had arrived, and then
// discards the rest of the request. Many clients send all of it before they read. If the
// connection were closed now, the kernel would reset it, and they would never see the
// response. Clients that do read hang up, which ends the wait.
//
// A response without a length is left alone: it is not complete before the handler returns.
// HTTP/2 can end a stream without harm to its response.
func (s *HTTP) linger(w http.ResponseWriter, r *http.Request, body *slowBody) {
	if body.ended || r.ProtoMajor != 1 || w.Header()["Content-Length"] == nil {
		return
	}
	if r.ContentLength < 0 { // http.Server would read some of the chunks, and then close the body
		_ = body.conn.EnableFullDuplex()
	}
	if body.conn.Flush() != nil {
		return
	}
	// http.Server has closed a body that it has not asked for, and ends the connection. The client may send it anyway.
	if r.Header.Get("Expect") != "" && !body.begun {
		conn, rest, err := body.conn.Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		body.ReadCloser = io.NopCloser(rest)
		if r.ContentLength > 0 {
			body.ReadCloser = io.NopCloser(io.LimitReader(rest, r.ContentLength))
		}
	}
	body.stall = min(body.stall, maxLingerSilence)
	waste := make([]byte, 32<<10)
	for began := time.Now(); time.Since(began) < maxLinger; {
		if s.leaving.Load() && time.Since(began) > maxLingerAtStop {
			return
		}
		if _, err := body.Read(waste); err != nil {
			return
		}
	}
}
