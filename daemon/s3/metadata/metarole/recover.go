package metarole

import (
	"errors"
	"fmt"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/consensus"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
)

// foundingsAhead is how far the founding's number jumps at least when the catalog was lost too, past
// those that only the lost masters knew.
const foundingsAhead = 1000

// foundingAfterLoss returns a number for a founding when no catalog has survived to make it unique. It is
// the time in microseconds, or further ahead of known. If it merely counted on, two masters that are each
// recovered would get the same number, and each would later take its own metadata for that of the cluster.
func foundingAfterLoss(known uint64) uint64 {
	return max(known+foundingsAhead, uint64(max(time.Now().UnixMicro(), 0)))
}

// Recovered describes what a Recovery has done.
type Recovered struct {
	Store   string   `json:"store,omitempty"` // "" if the metadata is emptied
	Emptied bool     `json:"emptied,omitempty"`
	Aside   []string `json:"aside,omitempty"` // directories that were set aside
	// DroppedEntries are those of this master's log that could not be kept. Dropped describes them.
	DroppedEntries uint64 `json:"dropped_entries,omitempty"`
	Dropped        string `json:"dropped,omitempty"`
	// LogDamaged says that the log may have had further entries.
	LogDamaged bool `json:"log_damaged,omitempty"`
}

// Recovery is the plan to make the metadata of a stopped master the only one. Its caller holds the
// lock of the data directory. The catalog learns of it when the master starts.
type Recovery struct {
	dirs     dirs
	addr     string // internal
	found    []dir
	source   *dir           // nil for empty metadata
	remains  metadb.Remains // of source
	founding uint64
}

// PlanRecovery plans to continue with the metadata of this stopped master, or, if empty is set, to give it up.
// It changes nothing. If the catalog is recovered too, have is what that says about the metadata, and
// otherwise nil. It returns nil if there is nothing to do.
func PlanRecovery(cfg config.Config, have *catalog.Metadata, empty bool) (*Recovery, error) {
	r := &Recovery{dirs: dirsOf(cfg), addr: cfg.InternalAddr()}
	if have != nil && have.Store == "" && !empty {
		return nil, nil
	}
	var err error
	if r.found, err = r.dirs.list(); err != nil {
		return nil, err
	}
	store := ""
	for _, d := range r.found { // the highest founding comes first
		r.founding = max(r.founding, d.founding)
		if d.store != emptyStore && store == "" {
			store = d.store
		}
	}
	r.founding++
	if have != nil {
		store, r.founding = have.Store, foundingAfterLoss(max(r.founding, have.Founding))
	}
	if empty {
		return r, nil
	}
	switch err := r.chooseSource(store); {
	case err != nil:
		return nil, err
	case r.source != nil:
		return r, nil
	case have != nil && !have.Opened:
		return nil, nil // the store was never opened, so the leader simply founds another
	}
	return nil, fmt.Errorf("%w in %s; run weedd recover on a master that has it, "+
		"or add --empty-names if none has: all buckets, objects and keys are then lost", ErrNoMetadata, r.dirs.root)
}

// ErrNoMetadata refuses the recovery of a master that has nothing to continue with.
var ErrNoMetadata = errors.New("this master has no readable metadata of S3")

// chooseSource picks, among the directories of a store, the usable one that keeps the most entries. That need
// not be the newest: a master that was still catching up after an earlier recovery has more in the older one.
func (r *Recovery) chooseSource(store string) error {
	for _, d := range r.found {
		if d.store != store {
			continue
		}
		remains, err := metadb.FindRemains(r.dirs.memberDir(d))
		if err != nil {
			return fmt.Errorf("the metadata of S3 cannot be read: %w; run weedd recover on another master, or add --empty-names if none has it intact", err)
		}
		if remains.Usable && remains.Kept > r.remains.Kept {
			r.source, r.remains = &d, remains
		}
	}
	return nil
}

// IsBehind reports whether another stopped master has newer metadata of the same store than the plan continues with.
func (r *Recovery) IsBehind(master config.Config) bool {
	other, err := PlanRecovery(master, nil, false)
	if err != nil || r.source == nil || other.source.store != r.source.store {
		return false
	}
	if other.source.founding != r.source.founding {
		return other.source.founding > r.source.founding
	}
	return other.remains.After(r.remains.Remains)
}

// HasMetadata reports whether a master has ever had metadata of S3.
func HasMetadata(cfg config.Config) bool {
	found, _ := dirsOf(cfg).list()
	return len(found) > 0
}

// Outcome describes what Run will do.
func (r *Recovery) Outcome() Recovered {
	if r.source == nil {
		return Recovered{Emptied: true}
	}
	kept, last := r.remains.Kept, r.remains.Last
	out := Recovered{Store: r.source.store, DroppedEntries: last - kept, LogDamaged: r.remains.LogDamaged}
	if last == kept {
		return out
	}
	out.Dropped = fmt.Sprintf("the last %d of %d entries of the log", last-kept, last)
	if r.remains.Unreadable > 0 {
		out.Dropped += fmt.Sprintf(", of which %d cannot be read", r.remains.Unreadable)
	}
	if changes := r.remains.Dropped.String(); changes != "" {
		out.Dropped += ", with " + changes
	}
	return out
}

// Run carries out the plan. If it fails half way, it can be planned and run again.
func (r *Recovery) Run() (Recovered, error) {
	if r.source == nil {
		return r.requestEmpty()
	}
	if err := r.recoverSource(); err != nil {
		return Recovered{}, fmt.Errorf("recover the metadata of S3: %w; when that is put right, run weedd recover --names --yes", err)
	}
	return r.Outcome(), nil
}

func (r *Recovery) recoverSource() error {
	// The files leave their founding first: as a group of one they must never run under its number.
	work := dir{r.source.store, r.founding, recoveringSuffix}
	if err := r.dirs.rename(*r.source, work.String()); err != nil {
		return err
	}
	if r.source.suffix != recoveredSuffix { // a second recovery would make the files look newer than they are
		if err := r.rewrite(work); err != nil {
			return err
		}
	}
	if err := r.withdrawRequests(); err != nil {
		return err
	}
	return r.dirs.rename(work, dir{work.store, work.founding, recoveredSuffix}.String())
}

// rewrite makes a group of one of the member in d. It notes the loss first, because the recovery hides
// what it has dropped. A fork of this member is no loss any more: the operator has chosen its side.
func (r *Recovery) rewrite(d dir) error {
	loss := metadata.Loss{At: time.Now().UTC(), Dropped: r.Outcome().Dropped, Keys: r.remains.Dropped.Keys}
	if err := errors.Join(consensus.ForgetFork(r.dirs.memberDir(d)), r.dirs.writeLoss(d, metadata.NoteLoss{Loss: loss})); err != nil {
		return err
	}
	_, err := metadb.Recover(r.dirs.memberDir(d), r.addr)
	return err
}

// withdrawRequests removes earlier requests for empty metadata.
func (r *Recovery) withdrawRequests() (err error) {
	for _, d := range r.found {
		if d.store == emptyStore {
			err = errors.Join(err, r.dirs.remove(d))
		}
	}
	return err
}

// requestEmpty sets all metadata of this master aside, and leaves the directory that asks the next start
// to give up the store.
func (r *Recovery) requestEmpty() (Recovered, error) {
	done := Recovered{Emptied: true}
	for _, d := range r.found {
		if d.store == emptyStore {
			continue
		}
		aside, err := r.dirs.setAside(d)
		if err != nil {
			return Recovered{}, err
		}
		done.Aside = append(done.Aside, aside)
	}
	if err := r.withdrawRequests(); err != nil {
		return Recovered{}, err
	}
	return done, r.dirs.create(dir{store: emptyStore, founding: r.founding})
}
