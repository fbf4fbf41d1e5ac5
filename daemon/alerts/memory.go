package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"
)

// File keeps a text across restarts.
type File interface {
	Read() (string, error)
	Write(text string) error
}

// memory carries the waits of a tracker over a restart. Without it, a weedd that dies every few minutes would tell
// nothing, and its heartbeat would go on.
type memory struct {
	file    File
	saved   []wait
	unsaved chan string // has only the latest text
}

// wait is how long a problem has been listed.
type wait struct {
	identity
	Seconds int `json:"seconds"`
}

// savedWaits is the content of the file.
type savedWaits struct {
	At    time.Time `json:"at"`
	Waits []wait    `json:"waits"`
}

func newMemory(file File) *memory { return &memory{file: file, unsaved: make(chan string, 1)} }

// restore gives k the waits in the file. After a stop of endAfter, their problems count as ended.
func (m *memory) restore(k *tracker) {
	text, err := m.file.Read()
	var content savedWaits
	if err != nil || json.Unmarshal([]byte(text), &content) != nil || time.Since(content.At).Abs() >= endAfter {
		return
	}
	k.troubles = map[identity]*trouble{}
	for _, w := range content.Waits {
		k.troubles[w.identity] = &trouble{identity: w.identity, listed: time.Duration(w.Seconds) * time.Second}
	}
}

// note has the waits of k saved, if they have changed. A wait stops changing once any problem would be due, so a
// problem that lasts causes no further writes.
func (m *memory) note(k *tracker) {
	var waits []wait
	for id, t := range k.troubles {
		waits = append(waits, wait{id, int(min(t.listed, warningPatience).Seconds())})
	}
	slices.SortFunc(waits, func(a, b wait) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Severity, b.Severity), cmp.Compare(a.About, b.About))
	})
	if slices.Equal(waits, m.saved) {
		return
	}
	text, _ := json.Marshal(savedWaits{time.Now().UTC(), waits}) // strings and numbers cannot fail
	select {
	case <-m.unsaved:
	default:
	}
	m.unsaved <- string(text)
	m.saved = waits
}

// write saves what was noted until ctx ends. It runs apart, since a disk that hangs must not hold up the message about it.
func (m *memory) write(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case text := <-m.unsaved:
			_ = m.file.Write(text) // a disk that is full or fails has a problem of its own
		}
	}
}
