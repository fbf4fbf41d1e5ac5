// Package audit writes the log of who did what in S3, as lines of JSON. No request waits for its
// file: a line that cannot be written is dropped, counted and reported.
package audit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

const (
	maxWaiting    = 16 << 20               // bytes of lines that wait for the disk
	batchInterval = 100 * time.Millisecond // between two writes
	warnInterval  = time.Minute
	// troubleMemory is how long Trouble tells of lines that were dropped.
	troubleMemory = 10 * time.Minute
	// stopPatience is how long a stop waits for a disk that hangs.
	stopPatience = 2 * time.Second
)

// Options are what a Log needs.
type Options struct {
	FS  vfs.FS
	Now func() time.Time // for the lines
	Log *slog.Logger
}

// Log is the audit log of one master. It is off until SetPath names a file. It is safe for
// concurrent use.
type Log struct {
	opts   Options
	on     atomic.Bool
	added  cluster.Signal
	stop   context.CancelFunc
	closed chan struct{} // by the writer

	mu               sync.Mutex // never held across I/O
	path             string     // the last that was set; lines that wait go there even if the log is off by now
	untried          bool       // the writer has yet to open path
	waiting          []byte
	written, dropped int64
	failure          error // of the last write
	droppedAt        time.Time
	droppedFor       error
	warnedAt         time.Time
}

// Open starts the writer. It touches no file yet.
func Open(o Options) *Log {
	ctx, stop := context.WithCancel(context.Background())
	l := &Log{opts: o, stop: stop, closed: make(chan struct{})}
	go l.writeBatches(ctx)
	return l
}

// Close writes the lines that wait. It leaves the writer behind if the disk hangs.
func (l *Log) Close() error {
	l.stop()
	select {
	case <-l.closed:
	case <-time.After(stopPatience):
		l.opts.Log.Warn("the audit log of S3 lacks its last lines, because its disk hangs")
	}
	return nil
}

// SetPath names the file; "" turns the log off. The file is tried at once, so that a wrong path
// shows before the first request.
func (l *Log) SetPath(path string) {
	l.on.Store(path != "")
	if path == "" {
		return
	}
	l.mu.Lock()
	l.path, l.untried = path, true
	l.mu.Unlock()
	l.added.Raise()
}

// IsOn reports whether Add keeps lines. A nil Log is off.
func (l *Log) IsOn() bool { return l != nil && l.on.Load() }

// Add queues a line. It never waits for the disk.
func (l *Log) Add(line Line) {
	if !l.IsOn() {
		return
	}
	line.Time = l.opts.Now().UTC()
	encoded := line.encode()
	l.mu.Lock()
	fits := len(l.waiting)+len(encoded) <= maxWaiting
	if fits {
		l.waiting = append(l.waiting, encoded...)
	}
	l.mu.Unlock()
	if !fits {
		l.noteDropped(1, errSlow)
	}
	l.added.Raise()
}

var errSlow = fmt.Errorf("its disk hangs or is too slow, and %s of lines wait", cluster.Bytes(maxWaiting))

// writeBatches writes until ctx ends, and then once more. It has no timer while nothing is logged.
func (l *Log) writeBatches(ctx context.Context) {
	defer close(l.closed)
	for ctx.Err() == nil {
		added := l.added.Wait()
		l.writeBatch()
		select {
		case <-ctx.Done():
		case <-added: // more lines may join the batch
			pace.Sleep(ctx, batchInterval)
		}
	}
	l.writeBatch()
}

// writeBatch appends the lines that wait to the file, or counts them as dropped. Without lines it only
// opens a path that is new, so that a wrong one shows.
func (l *Log) writeBatch() {
	l.mu.Lock()
	path, batch, untried := l.path, l.waiting, l.untried
	l.waiting, l.untried = nil, false
	l.mu.Unlock()
	if len(batch) == 0 && !untried {
		return
	}
	lines := int64(bytes.Count(batch, []byte{'\n'}))
	err := appendLines(l.opts.FS, path, batch)
	l.mu.Lock()
	l.failure = err
	if err == nil {
		l.written += lines
	}
	l.mu.Unlock()
	if err != nil {
		l.noteDropped(lines, err)
	}
}

// noteDropped counts lines that are lost, and warns now and then.
func (l *Log) noteDropped(lines int64, cause error) {
	now := time.Now()
	l.mu.Lock()
	if lines > 0 {
		l.dropped += lines
		l.droppedAt, l.droppedFor = now, cause
	}
	dropped, warn := l.dropped, now.Sub(l.warnedAt) >= warnInterval
	if warn {
		l.warnedAt = now
	}
	l.mu.Unlock()
	if warn {
		l.opts.Log.Warn("the audit log of S3 drops lines; requests go on", "dropped", dropped, "err", cause)
	}
}

// Trouble says why lines are lost, or were lately; "" if none are.
func (l *Log) Trouble() string {
	if !l.IsOn() {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.dropped > 0 && (l.failure != nil || time.Since(l.droppedAt) < troubleMemory):
		return fmt.Sprintf("%s dropped: %v", volume.Count(l.dropped, "line"), cmp.Or(l.failure, l.droppedFor))
	case l.failure != nil:
		return l.failure.Error()
	}
	return ""
}

// Collectors returns the log's metrics.
func (l *Log) Collectors() []prometheus.Collector {
	counter := func(result string, count *int64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "weedd_s3_audit_lines_total", Help: "Lines of the audit log of S3, by whether they were written or dropped.", ConstLabels: prometheus.Labels{"result": result},
		}, func() float64 {
			l.mu.Lock()
			defer l.mu.Unlock()
			return float64(*count)
		})
	}
	return []prometheus.Collector{counter("written", &l.written), counter("dropped", &l.dropped)}
}
