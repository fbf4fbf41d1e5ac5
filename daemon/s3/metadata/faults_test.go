package metadata_test

import (
	"errors"
	"fmt"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

var errDisk = errors.New("the disk has failed")

// meter counts what is done to a table, and can fail one read.
type meter struct {
	metadata.Batch
	failAt                 int // counted from 1
	reads, writes, written int
	scans                  [][]byte // their lower bounds
}

func (m *meter) read() error {
	m.reads++
	if m.reads == m.failAt {
		return errDisk
	}
	return nil
}

func (m *meter) Get(key []byte) ([]byte, bool, error) {
	if err := m.read(); err != nil {
		return nil, false, err
	}
	return m.Batch.Get(key)
}

func (m *meter) Set(key, value []byte) {
	m.writes++
	m.written += len(key) + len(value)
	m.Batch.Set(key, value)
}

func (m *meter) Delete(key []byte) {
	m.writes++
	m.Batch.Delete(key)
}

func (m *meter) Scan(lower, upper []byte) (metadata.Cursor, error) {
	if err := m.read(); err != nil {
		return nil, err
	}
	m.scans = append(m.scans, lower)
	c, err := m.Batch.Scan(lower, upper)
	return &meteredCursor{Cursor: c, meter: m}, err
}

type meteredCursor struct {
	metadata.Cursor
	meter *meter
	err   error
}

func (c *meteredCursor) read() bool {
	c.err = errors.Join(c.err, c.meter.read())
	return c.err == nil
}

func (c *meteredCursor) Seek(key []byte) bool { return c.read() && c.Cursor.Seek(key) }
func (c *meteredCursor) Next() bool           { return c.read() && c.Cursor.Next() }
func (c *meteredCursor) Close() error         { return errors.Join(c.err, c.Cursor.Close()) }

// metered applies an entry, and returns what that has cost.
func (l *lab) metered(commands ...metadata.Command) *meter {
	l.t.Helper()
	for i := range commands {
		commands[i] = l.stamp(commands[i])
	}
	m := &meter{Batch: l.table}
	l.index++
	outcomes, err := metadata.Apply(m, l.index, l.entry(commands...))
	wantCode(l.t, err, "")
	for _, outcome := range outcomes {
		wantCode(l.t, outcome.Err(), "")
	}
	return m
}

// failEachRead runs f on copies of l's table, failing its first read, its second, and so on.
func failEachRead(l *lab, what string, f func(metadata.Batch) error) {
	l.t.Helper()
	for i := 1; ; i++ {
		m := &meter{Batch: l.table.Clone(), failAt: i}
		err := f(m)
		if m.reads < i {
			wantCode(l.t, err, "")
			return
		}
		if !errors.Is(err, errDisk) || s3error.CodeOf(err) != "" {
			l.t.Fatalf("%s: read %d has failed, but the error is %v", what, i, err)
		}
	}
}

func TestAFailedReadStopsApply(t *testing.T) {
	replay := newLab(t)
	for i, e := range wholeHistory(newLab(t)) {
		failEachRead(replay, fmt.Sprint("entry ", i), func(b metadata.Batch) error {
			_, err := metadata.Apply(b, replay.index+1, e)
			return err
		})
		replay.now = e.Now
		replay.apply(e.Commands...)
	}
}

func TestAFailedReadIsNeverAMissingRow(t *testing.T) {
	l := newLab(t)
	wholeHistory(l)
	for i, q := range append(questions(l), versionQuestions(l)...) {
		failEachRead(l, fmt.Sprint("query ", i), func(b metadata.Batch) error {
			answer, err := metadata.Ask(b, q)
			if err != nil {
				equal(t, answer, metadata.Answer{})
			}
			return err
		})
	}
	whole := export(l)
	failEachRead(l, "export", func(b metadata.Batch) error {
		rest := whole
		return metadata.Export(b, func(item metadata.Item) error {
			equal(t, item, rest[0])
			rest = rest[1:]
			return nil
		})
	})
	failEachRead(l, "verify", func(b metadata.Batch) error { return metadata.Verify(b) })
	failEachRead(l, "applied", func(b metadata.Batch) error {
		_, err := metadata.Applied(b)
		return err
	})
}

func TestVerifyFindsEachDamagedLostOrStrayRow(t *testing.T) {
	l := newLab(t)
	wholeHistory(l)
	for _, row := range rows(l.table) {
		key, value := row[0], row[1]
		damages := map[string]func(metadata.Batch){
			"is too short": func(b metadata.Batch) { b.Set(key, value[:len(value)-1]) },
			"is lost":      func(b metadata.Batch) { b.Delete(key) },
			"has a double": func(b metadata.Batch) { b.Set(append(key[:len(key)-1:len(key)-1], 0xee), value) },
		}
		switch key[0] {
		case 'q', 'S': // nothing refers to an outcome, and the state has no key to vary
			delete(damages, "has a double")
			fallthrough
		case 's', 'x': // settings are optional
			if key[0] != 'S' {
				delete(damages, "is lost")
			}
		}
		for what, damage := range damages {
			table := l.table.Clone()
			damage(table)
			if err := metadata.Verify(table); !errors.Is(err, volume.ErrCorrupt) {
				t.Errorf("row %q %s: %v", key, what, err)
			}
		}
	}
}

func TestRowsOfAnotherFormatAreRefused(t *testing.T) {
	l := newLab(t)
	table := l.table.Clone()
	table.Set([]byte("S"), []byte{1, 2})
	if _, err := metadata.Apply(table, l.index+1, l.entry()); err == nil {
		t.Error("an entry was applied to rows of format 2")
	}
}
