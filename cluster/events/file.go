package events

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

const (
	// maxQueueBytes limits the bytes that wait for the disk.
	maxQueueBytes = 1 << 20
	// closeTimeout is how long the process waits for the disk when it ends.
	closeTimeout = time.Second
	// retryEvery is the shortest pause before a failed write is repeated.
	retryEvery = time.Minute
	oldSuffix  = ".old"
)

// line is one line of the file. Unknown fields are ignored.
type line struct {
	Note   *note                    `json:"note,omitempty"`
	Nodes  map[volume.NodeID]string `json:"nodes,omitempty"`  // addresses of volume servers
	Topics map[string]topic         `json:"topics,omitempty"` // at the start of a file
}

// load calls read for each line of a file. It returns the length of the intact part, because a
// crash may have cut off the last line.
func load(fs vfs.FS, path string, read func(line)) (end int64, err error) {
	data, err := vfs.ReadFile(fs, path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, fmt.Errorf("read %s: %w", path, err)
	}
	data = data[:bytes.LastIndexByte(data, '\n')+1]
	for text := range bytes.Lines(data) {
		var ln line
		if json.Unmarshal(text, &ln) == nil {
			read(ln)
		}
	}
	return int64(len(data)), nil
}

// file appends lines, in the background.
type file struct {
	opt    Options
	begin  func() line // returns the first line of a new file
	end    int64       // of the intact part; only the writer uses it
	failed bool        // the failure was logged; only the writer uses it

	mu    sync.Mutex
	queue []byte

	wake chan struct{} // buffered, 1
	stop chan struct{}
	done chan struct{} // closed when the writer has ended
}

// newFile continues a file that is intact up to end.
func newFile(opt Options, end int64, begin func() line) *file {
	f := &file{opt: opt, begin: begin, end: end, wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	go f.run()
	return f
}

// write queues a line. The line is lost if too many are waiting.
func (f *file) write(ln line) {
	text := encode(ln)
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue)+len(text) > maxQueueBytes {
		return
	}
	f.queue = append(f.queue, text...)
	pace.Wake(f.wake)
}

func encode(ln line) []byte {
	text, err := json.Marshal(ln)
	if err != nil {
		panic(fmt.Sprintf("events: cannot encode a line: %v", err))
	}
	return append(text, '\n')
}

// run writes the queued lines whenever there are new ones, and repeats a failed write after retryEvery. It
// writes once more when the file is closed.
func (f *file) run() {
	defer close(f.done)
	again := time.NewTicker(retryEvery)
	defer again.Stop()
	for ending := false; !ending; {
		select {
		case <-f.stop:
			ending = true
		case <-f.wake:
		case <-again.C:
		}
		f.flush()
	}
}

// flush writes the queue. Lines that cannot be written stay in it.
func (f *file) flush() {
	f.mu.Lock()
	text := f.queue
	f.queue = nil
	f.mu.Unlock()
	if len(text) == 0 {
		return
	}
	err := f.append(text)
	if err == nil {
		f.failed = false
		return
	}
	if !f.failed {
		f.failed = true
		f.opt.Log.Warn("the event log cannot be written; events are kept in memory for now", "file", f.opt.Path, "err", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = append(text, f.queue...)
}

// append writes text at the end of the file. If that would exceed the limit, it first renames
// the file and begins a new one.
func (f *file) append(text []byte) error {
	if f.end > 0 && f.end+int64(len(text)) > f.opt.MaxBytes {
		if err := f.opt.FS.Rename(f.opt.Path, f.opt.Path+oldSuffix); err != nil {
			return err
		}
		f.end = 0
		text = append(encode(f.begin()), text...)
	}
	return vfs.Use(f.opt.FS, f.opt.Path, os.O_RDWR|os.O_CREATE, func(to vfs.File) error {
		if err := to.Truncate(f.end); err != nil { // a failed write may have left a part
			return err
		}
		if _, err := to.WriteAt(text, f.end); err != nil {
			return err
		}
		f.end += int64(len(text))
		return nil
	})
}

// close writes the queue, unless the disk hangs.
func (f *file) close() error {
	close(f.stop)
	select {
	case <-f.done:
		return nil
	case <-time.After(closeTimeout):
		return fmt.Errorf("%s: the disk does not respond", f.opt.Path)
	}
}
