package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// salvage replaces a damaged raft directory by a new one with what can be read: the newest intact
// snapshot, and the entries that follow it without a gap. The member gets a new name. The old
// directory is set aside.
func salvage(dir string) error {
	to := dir + newSuffix
	if err := errors.Join(os.RemoveAll(to), os.MkdirAll(to, 0o700)); err != nil {
		return fmt.Errorf("create raft directory: %w", err)
	}
	last, err := salvageSnapshot(dir, to)
	if err != nil {
		return err
	}
	if last, err = salvageEntries(dir, to, last); err != nil {
		return err
	}
	if last.Index == 0 {
		return errors.New("none of the raft state can be read; use another master; if there is none, start weedd, and run weedd takeover")
	}
	if _, err := setAside(dir); err != nil {
		return err
	}
	return promoteNewDir(dir)
}

// salvageSnapshot copies the newest intact snapshot, and returns the entry that it ends with; the
// zero entry if there is none.
func salvageSnapshot(dir, to string) (last raft.Log, err error) {
	store, list, err := listSnapshots(dir)
	if err != nil {
		return last, err
	}
	for _, s := range list {
		err := readSnapshot(store, s.ID)
		if isDamage(err) {
			continue
		}
		name := filepath.Join("snapshots", s.ID)
		if err = errors.Join(err, os.CopyFS(filepath.Join(to, name), os.DirFS(filepath.Join(dir, name)))); err != nil {
			return last, fmt.Errorf("copy snapshot: %w", err)
		}
		return raft.Log{Index: s.Index, Term: s.Term}, nil
	}
	return last, nil
}

// salvageEntries makes a new raft.db in the directory to, with a new raft id. It copies the intact entries from
// dir that follow the entry after without a gap. It returns the newest entry, which is after if none follows.
func salvageEntries(dir, to string, after raft.Log) (last raft.Log, err error) {
	store, err := openBolt(filepath.Join(to, "raft.db")) // creates the buckets
	if err != nil {
		return after, err
	}
	if err := store.Close(); err != nil {
		return after, fmt.Errorf("write raft state: %w", err)
	}
	db, err := bbolt.Open(filepath.Join(to, "raft.db"), 0o600, &bbolt.Options{Timeout: time.Second})
	if err != nil {
		return after, fmt.Errorf("write raft state: %w", err)
	}
	last = after
	err = db.Update(func(tx *bbolt.Tx) error {
		err := readKeys(dir, func(bucket string, key, value []byte) error {
			log, err := decodeEntry(key, value)
			if bucket != "logs" || err != nil || log.Index != last.Index+1 {
				return nil
			}
			last = log
			return tx.Bucket([]byte(bucket)).Put(key, value)
		})
		if err != nil && !isDamage(err) && !errors.Is(err, os.ErrNotExist) { // damage and a missing file are expected here
			return err
		}
		conf := tx.Bucket([]byte("conf"))
		return errors.Join(conf.Put(termKey, uint64Bytes(last.Term)), conf.Put([]byte(idKey), []byte(randomID())))
	})
	return last, errors.Join(err, db.Close())
}

func readKeys(dir string, each func(bucket string, key, value []byte) error) error {
	file, err := openPages(dir)
	if err != nil {
		return err
	}
	return errors.Join(file.read(each), file.Close())
}
