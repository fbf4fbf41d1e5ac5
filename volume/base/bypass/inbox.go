package bypass

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/vnet"
)

const (
	// readStep is how much of a payload is read at a time. So much stays in the processor's cache.
	readStep = 256 << 10
	// checkEvery is how often a connection is checked for its end, which no read would notice while it is idle.
	checkEvery = time.Second
)

// Inbox has the connections on which other nodes send to this one. The zero value is empty. Safe for concurrent use.
type Inbox struct {
	conns sync.Map // each net.Conn by its number, which is random so that no ticket fits after a restart
}

// Serve accepts connections until the listener is closed, and keeps each until its sender or ctx ends it.
func (in *Inbox) Serve(ctx context.Context, listener net.Listener) error {
	var kept sync.WaitGroup
	defer kept.Wait()
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		kept.Go(func() { in.keep(ctx, conn) })
	}
}

func (in *Inbox) keep(ctx context.Context, conn net.Conn) {
	defer abort(conn)
	number := rand.Uint64()
	in.conns.Store(number, conn)
	defer in.conns.Delete(number)
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, number)); err != nil {
		return
	}
	for socket := vnet.SocketOf(conn); ctx.Err() == nil && !hasEnded(socket); {
		pace.Sleep(ctx, pace.UntilTick(checkEvery))
	}
}

// Read fills payload from the connection that t names. After each step it passes all that has arrived to onStep.
// After an error the connection is closed, since its next bytes belong to no ticket.
func (in *Inbox) Read(ctx context.Context, t Ticket, payload []byte, onStep func(arrived []byte)) error {
	found, ok := in.conns.Load(t.Conn)
	if !ok {
		return fmt.Errorf("%w: the connection with the payload has ended", volume.ErrUnavailable)
	}
	conn := found.(net.Conn)
	stop := context.AfterFunc(ctx, func() { abort(conn) })
	defer stop()
	for n := 0; n < len(payload); {
		more, err := io.ReadFull(conn, payload[n:min(n+readStep, len(payload))])
		if err != nil {
			abort(conn)
			return fmt.Errorf("%w: receive a payload: %v", volume.ErrUnavailable, err)
		}
		n += more
		onStep(payload[:n])
	}
	return nil
}
