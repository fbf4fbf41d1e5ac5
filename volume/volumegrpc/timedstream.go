package volumegrpc

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// sendTimeout is how long a client may take to accept one message. While it reads, files stay
// open that may have been replaced, and keep their disk space.
const sendTimeout = time.Minute

// timedStream is a stream that gives up on a client that stops reading. Its handler must
// return after an error, which cancels the message being sent.
type timedStream[T any] struct {
	grpc.ServerStreamingServer[T]
	limit time.Duration
}

// Send implements grpc.ServerStreamingServer.
func (p timedStream[T]) Send(m *T) error {
	sent := make(chan error, 1)
	go func() { sent <- p.ServerStreamingServer.Send(m) }()
	select {
	case err := <-sent:
		return err
	case <-time.After(p.limit):
		return status.Errorf(codes.DeadlineExceeded, "the client has read nothing for %v", p.limit)
	}
}
