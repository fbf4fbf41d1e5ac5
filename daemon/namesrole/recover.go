package namesrole

import (
	"errors"
	"fmt"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/names/namedb"
	"weedd/daemon/config"
)

// foundingsAhead is how far the founding's number jumps at least when the catalog was lost too, past
// those that only the lost masters knew.
const foundingsAhead = 1000

// foundingAfterLoss returns the number of a founding that no surviving catalog can make unique. It is
// the time in microseconds. Two masters that are each recovered would else get one number, and later
// each take its own names for those of the cluster.
func foundingAfterLoss(known uint64) uint64 {
	return max(known+foundingsAhead, uint64(max(time.Now().UnixMicro(), 0)))
}

// Recovered describes what a Recovery has done.
type Recovered struct {
	Store   string   `json:"store,omitempty"` // "" if the names are emptied
	Emptied bool     `json:"emptied,omitempty"`
	Aside   []string `json:"aside,omitempty"` // directories that were set aside
}

// Recovery is the plan to make the names of a stopped master the only ones. Its caller holds the
// lock of the data directory. The catalog learns of it when the master starts.
type Recovery struct {
	dirs     dirs
	addr     string // internal
	found    []dir
	source   *dir // nil for empty names
	founding uint64
}

// PlanRecovery changes nothing. have is the catalog's state if that is recovered too, and nil
// otherwise. With empty, the store is given up. The plan is nil if there is nothing to do.
func PlanRecovery(cfg config.Config, have *catalog.Names, empty bool) (*Recovery, error) {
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
		if r.founding = max(r.founding, d.founding); d.store != emptyStore && store == "" {
			store = d.store
		}
	}
	if r.founding++; have != nil {
		store, r.founding = have.Store, foundingAfterLoss(max(r.founding, have.Founding))
	}
	if empty {
		return r, nil
	}
	switch r.source, err = r.newest(store); {
	case err != nil:
		return nil, err
	case r.source != nil:
		return r, nil
	case have != nil && !have.Opened:
		return nil, nil // it is founded again
	}
	return nil, fmt.Errorf("this master has no names of S3 in %s; run weedd recover on a master that has them, "+
		"or add --empty-names if none has: all buckets, objects and access keys are then lost", r.dirs.root)
}

// newest returns the directory of a store that has the longest log; nil if none has any. A master that
// was catching up after an earlier recovery has more in the older one.
func (r *Recovery) newest(store string) (best *dir, err error) {
	var longest uint64
	var errs error
	for _, d := range r.found {
		if d.store != store {
			continue
		}
		state, err := namedb.Inspect(r.dirs.memberDir(d))
		if errs = errors.Join(errs, err); err == nil && state.HasRows && state.LastIndex > longest {
			best, longest = &d, state.LastIndex
		}
	}
	if errs != nil {
		return nil, fmt.Errorf("the names of S3 cannot be read: %w; run weedd recover on another master, or add --empty-names if none has intact names", errs)
	}
	return best, nil
}

// Run carries out the plan. If it fails half way, it can be planned and run again.
func (r *Recovery) Run() (Recovered, error) {
	if r.source == nil {
		return r.requestEmpty()
	}
	// The files leave their founding first: as a group of one they must never run under its number.
	work := dir{r.source.store, r.founding, recoveringSuffix}
	err := r.dirs.rename(*r.source, work.String())
	if err == nil && r.source.suffix != recoveredSuffix { // a second recovery would make them look newer than they are
		_, err = namedb.Recover(r.dirs.memberDir(work), r.addr)
	}
	if err == nil {
		err = r.withdrawRequests()
	}
	if err == nil {
		err = r.dirs.rename(work, dir{work.store, work.founding, recoveredSuffix}.String())
	}
	if err != nil {
		return Recovered{}, fmt.Errorf("recover the names of S3: %w; when that is put right, run weedd recover --names --yes", err)
	}
	return Recovered{Store: work.store}, nil
}

// withdrawRequests removes earlier requests for empty names.
func (r *Recovery) withdrawRequests() (err error) {
	for _, d := range r.found {
		if d.store == emptyStore {
			err = errors.Join(err, r.dirs.remove(d))
		}
	}
	return err
}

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
