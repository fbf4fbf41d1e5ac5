package objects

import (
	"io"
	"net/http"
	"sync"
	"time"

	"weedd/daemon/s3/api/s3request"
)

// keepAliveInterval is below the 5 s after which the most impatient clients give up.
const keepAliveInterval = 4 * time.Second

// lateHeaderWait is how long a response waits to begin if one of its headers depends on the work.
// Most SDKs wait 30 s or more for a first byte, and they read no trailers.
const lateHeaderWait = 20 * time.Second

// slowResponse is a response whose document may take minutes. While long work runs, it sends the
// status 200 and then spaces, as Amazon does. An error after that is the document of that 200.
type slowResponse struct {
	w     http.ResponseWriter
	r     *s3request.Request
	begun bool
	// lateHeader is known only after the work; "" for none. It is a trailer once the response has begun.
	lateHeader string
}

// keepAlive runs work, and meanwhile sends a space every few seconds, so that the client keeps
// waiting. The work must not use the response.
func (s *slowResponse) keepAlive(work func()) {
	done := make(chan struct{})
	var sending sync.WaitGroup
	defer sending.Wait()
	defer close(done)
	sending.Go(func() {
		timer := time.NewTimer(keepAliveInterval)
		defer timer.Stop()
		if s.lateHeader != "" && !s.begun { // it begins later, since most SDKs would miss that header as a trailer
			timer.Reset(lateHeaderWait)
		}
		for {
			select {
			case <-done:
				return
			case <-timer.C:
				s.sendSpace()
				timer.Reset(keepAliveInterval)
			}
		}
	})
	work()
}

// sendSpace sends a space, or the first time the status and the XML declaration. It ignores errors: if
// the client has gone, the request's context ends the work.
func (s *slowResponse) sendSpace() {
	text := " "
	if !s.begun {
		s.begun = true
		text = s3request.XMLDeclaration
		s.w.Header().Set("Content-Type", s3request.XMLContentType)
		s.w.Header().Set("X-Accel-Buffering", "no") // or nginx would hold the spaces back
		if s.lateHeader != "" {
			s.w.Header().Set("Trailer", s.lateHeader)
		}
		s.w.WriteHeader(http.StatusOK)
	}
	_, _ = io.WriteString(s.w, text)
	_ = http.NewResponseController(s.w).Flush()
}

// send ends the response with a document.
func (s *slowResponse) send(d *s3request.Document) error {
	if !s.begun {
		return d.Send(s.w, http.StatusOK)
	}
	_, err := s.w.Write(d.Root())
	return err
}

// fail ends the response with an error. If no status has been sent yet, it returns the error for the
// gateway to send. Otherwise the error becomes the document of the 200.
func (s *slowResponse) fail(err error) error {
	if !s.begun {
		return err
	}
	return s.send(s.r.ErrorDocument(err))
}
