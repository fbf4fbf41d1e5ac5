package fix

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"

	"weedd/cluster"
)

// This file has the masters that are left agree on the one that goes on.

// survivors returns the recovery that each running master advises for itself, the newest state first.
func (r *run) survivors() (all []cluster.Remedy, _ error) {
	for _, m := range r.view.Masters {
		if !m.Alive {
			continue
		}
		own, hasState, err := r.recoveryAdvisedBy(m)
		if err != nil {
			return nil, err
		}
		if hasState {
			all = append(all, own)
		}
	}
	slices.SortFunc(all, func(a, b cluster.Remedy) int {
		return cmp.Or(slices.Compare(b.Recency, a.Recency), cmp.Compare(a.On, b.On))
	})
	return all, nil
}

// recoveryAdvisedBy returns the recovery that a running master advises for itself. One that has its state must advise one.
func (r *run) recoveryAdvisedBy(m cluster.ViewMaster) (_ cluster.Remedy, hasState bool, _ error) {
	isItsRecovery := func(s step) bool { return s.Kind == cluster.RecoverMasters && s.On == m.ID }
	if i := slices.IndexFunc(r.steps, isItsRecovery); i >= 0 {
		return r.steps[i].Remedy, true, nil
	}
	v, err := r.statusAt(m.Address)
	steps := stepsOf(v.Problems)
	switch i := slices.IndexFunc(steps, isItsRecovery); {
	case err != nil:
		r.toDo("The master %s runs, but does not answer this host. Mend that, or stop it: %v", m.Address, err)
	case v.Leader.ID != "":
		return cluster.Remedy{}, false, errChanged
	case i >= 0:
		return steps[i].Remedy, true, nil
	case slices.ContainsFunc(v.Masters, func(o cluster.ViewMaster) bool { return o.ID == m.ID && o.Voter }):
		r.toDo("The master %s advises no recovery. Run weedd status there, and upgrade it if it is older than this one.", m.Address)
	default:
		return cluster.Remedy{}, false, nil
	}
	return cluster.Remedy{}, false, errWait
}

// statusAt asks another master, with TLS if this host's is asked so.
func (r *run) statusAt(address string) (cluster.View, error) {
	if _, _, err := net.SplitHostPort(address); err != nil || strings.ContainsAny(address, ",/@") || strings.HasPrefix(address, "-") {
		return cluster.View{}, errors.New("that is no address")
	}
	if strings.HasPrefix(r.Masters[0], "https://") {
		address = "https://" + address
	}
	return r.status("--limit", "0", "--master", address)
}

// beChosenSurvivor returns nil if this host has the only master that is left with its state. Of several, each but the
// newest steps aside, so that no two recover.
func (r *run) beChosenSurvivor(s step) error {
	if r.view.Leader.ID != "" {
		return r.beOn(s.On)
	}
	survivors, err := r.survivors()
	if err != nil || len(survivors) == 0 {
		return cmp.Or(err, errChanged)
	}
	chosen, others := survivors[0], survivors[1:]
	own, _ := r.ownNode() // beOn says why it is not known
	if slices.ContainsFunc(others, func(o cluster.Remedy) bool { return o.On == own }) {
		return r.stepAside(s, chosen.On)
	}
	for _, other := range others {
		r.toDo("Run weedd fix on %s, so that its master steps aside for the one with the newest state.", r.hostOfMaster(other.On))
	}
	if len(others) > 0 {
		r.toDo("After that, run weedd fix on %s.", r.hostOfMaster(chosen.On))
		return errWait
	}
	return r.beOn(chosen.On)
}

// stepAside sets the state of this host's master aside, so that it joins the chosen one after its recovery.
func (r *run) stepAside(s step, chosen cluster.NodeID) error {
	r.say("The store will go on from %s, whose state is at least as new. This master must step aside first.", r.hostOfMaster(chosen))
	r.say("It keeps its objects, and joins again by itself. But the lost masters can then no longer bring the store back.")
	if err := r.confirmLoss(s, "step aside"); err != nil {
		return orWait(err)
	}
	if survivors, err := r.survivors(); err != nil || len(survivors) == 0 || survivors[0].On != chosen {
		return cmp.Or(err, errChanged)
	}
	args := append([]string{"recover", "--step-aside"}, r.Host.Flags...)
	if err := r.whileStopped(s, args, func() error { return r.changeQuietly(append(args, "--yes")...) }); err != nil {
		return err
	}
	r.toDo("Run weedd fix on %s. If it asks whether the earlier state of this host is gone, answer yes.", r.hostOfMaster(chosen))
	return errWait
}
