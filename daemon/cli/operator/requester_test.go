package operator

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/cli/command"
)

func TestSilentMastersDoNotUseUpTheTimeout(t *testing.T) {
	t.Parallel()
	masters := []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}
	for _, living := range masters {
		synctest.Test(t, func(t *testing.T) {
			dial := func(_ context.Context, _, addr string) (net.Conn, error) {
				near, far := net.Pipe()
				go func() {
					if _, err := http.ReadRequest(bufio.NewReader(far)); err == nil && addr == living {
						_, _ = io.WriteString(far, "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}")
					}
				}()
				return near, nil
			}
			ctx := command.WithEnv(t.Context(), command.Env{Dial: dial})
			c, err := (&requester{masters: masters, timeout: 5 * time.Second}).client(ctx)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := c.Status(ctx); err != nil {
				t.Errorf("only %s answers: %v", living, err)
			}
		})
	}
}
