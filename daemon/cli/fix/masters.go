package fix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/disks/diskset"
	"weedd/daemon/s3/metadata/metarole"
)

// probeTimeout is how long a lost host has to accept a connection.
const probeTimeout = 3 * time.Second

// A recovery is a plan to go on with the master of this host.
type recovery struct {
	args   []string // of weedd recover, without --yes
	phrase string
	// findReturned names something that the person has called gone, and that is back; "" if there is none.
	findReturned func() string
}

// recoverMasters goes on with one master, after the others are gone for good.
func (r *run) recoverMasters(s step) error {
	if len(s.Paths) > 0 {
		return r.recoverOnDisk(s)
	}
	lost := r.nodesLostBy(s)
	if len(lost) == 0 {
		return errDeclined
	}
	if r.view.Leader.ID == "" {
		r.begin("Too many masters are down, so the store has stopped. If they come back, it goes on, and nothing is lost.")
	} else {
		r.begin("Some data has been waiting for hosts that are down. If they come back, nothing is lost.")
	}
	unreached := slices.DeleteFunc(mastersAmong(lost), func(m missing) bool { return m.hasSuccessor })
	for _, host := range names(unreached, missing.String) {
		r.say("%s may only be cut off from this host. If you go on here and also there, the store splits in two.", host)
	}
	if len(unreached) > 0 {
		r.say("Two such halves cannot be joined, and both lose data if they meet. So what you give up must stay off.")
	}
	if err := r.askAllGone(s, lost); err != nil {
		return err
	}
	if err := r.beChosenSurvivor(s); err != nil {
		return err
	}
	plan := recovery{
		args:         append([]string{"recover"}, r.Host.Flags...),
		phrase:       "give up " + strings.Join(names(lost, missing.shortName), " "),
		findReturned: func() string { return r.probe(lost) },
	}
	if len(s.Nodes) > 0 {
		plan.args = append(plan.args, "--without", joinNodes(s.Nodes))
	}
	if err := r.recover(s, plan); err != nil {
		return err
	}
	for _, m := range lost {
		r.noteGivenUp(m)
	}
	return nil
}

// nodesLostBy returns all that a recovery gives up: the masters that are down, and the volume servers of the step.
func (r *run) nodesLostBy(s step) []missing {
	down := missingNodes(r.view)
	lost := mastersAmong(down)
	for _, id := range s.Nodes {
		m := missing{id: id, name: r.view.Names().Of(id)}
		if i := slices.IndexFunc(down, func(d missing) bool { return d.id == id && !d.isMaster }); i >= 0 {
			m = down[i]
		}
		lost = append(lost, m)
	}
	return lost
}

func mastersAmong(nodes []missing) []missing {
	return slices.DeleteFunc(slices.Clone(nodes), func(m missing) bool { return !m.isMaster })
}

// recoverOnDisk is recoverMasters for a host with disks.
func (r *run) recoverOnDisk(s step) error {
	r.begin("The store has stopped, because too many of its disks are out of use.")
	r.say("If they work again, it goes on, and nothing is lost.")
	lost := slices.DeleteFunc(r.view.Disks.Faulty(), func(d cluster.HostDisk) bool { return !d.Master })
	for _, d := range lost {
		if err := r.askDiskGone(s, d); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(r.view.Disks.Members(), func(d cluster.HostDisk) bool { return d.BlankMaster }) {
		if err := r.askOrWait(Question{Topic: IsStateGone, Remedy: s.Remedy, Text: "Are the disks that you have replaced gone for good?"}); err != nil {
			r.toDo("Mount a disk that was replaced at a free path of the setting disks.")
			return err
		}
	}
	args, err := r.recoveryOf(s.On)
	if err != nil {
		return err
	}
	findReturned := func() string {
		survivor, err := diskset.FindSurvivor(r.env.FS, r.Host.Config, s.Paths[0])
		for _, d := range lost {
			if err == nil && !slices.Contains(survivor.Lost, d.Node) { // weedd recover prints any error
				return "the disk at " + d.Path
			}
		}
		return ""
	}
	return r.recover(s, recovery{args, "go on with " + s.Paths[0], findReturned})
}

// recoveryOf returns the command that recovers a master, if that is on this host.
func (r *run) recoveryOf(master cluster.NodeID) (args []string, _ error) {
	if err := r.beOn(master); err != nil {
		return nil, err
	}
	args = append([]string{"recover"}, r.Host.Flags...)
	if d, isOnDisk := r.view.FindDisk(master); isOnDisk && r.hasDisk(d.Path, master) {
		args = append(args, "--disk", d.Path)
	}
	return args, nil
}

// recover stops weedd, and tries a recovery.
func (r *run) recover(s step, plan recovery) error {
	if err := r.offer(s, MayGoOn, "Stop weedd here, to see what going on would cost?"); err != nil {
		return orWait(err)
	}
	if err := r.makeSure(s); err != nil {
		return err
	}
	return r.whileStopped(s, plan.args, func() error {
		err := r.tryRecovery(s, plan)
		if !errors.Is(err, metarole.ErrNoMetadata) {
			return err
		}
		r.say("This master has the newest state of those that are left, but it has no list of buckets, objects and keys.")
		return r.tryRecovery(s, plan.emptying())
	})
}

// emptying returns the plan for a store without any metadata.
func (plan recovery) emptying() recovery {
	plan.args, plan.phrase = append(slices.Clip(plan.args), "--empty-names"), "begin S3 again"
	return plan
}

// tryRecovery shows the cost of a recovery, and runs it unless something that was called gone has returned.
func (r *run) tryRecovery(s step, plan recovery) error {
	if err := r.previewRecovery(s, plan); err != nil {
		return err
	}
	if err := r.askPhrase(s, plan.phrase); err != nil {
		return orWait(err)
	}
	if returned := plan.findReturned(); returned != "" {
		r.say("You have called it gone, but %s answers again.", returned)
		return errChanged
	}
	return r.changeQuietly(append(plan.args, "--yes")...)
}

// previewRecovery prints what a recovery would lose.
func (r *run) previewRecovery(s step, plan recovery) error {
	var preview strings.Builder
	if err := r.execute(nil, &preview, &preview, plan.args); !needsYes(err) {
		fmt.Fprint(r.env.Stdout, preview.String())
		return cmp.Or(err, errChanged)
	}
	if slices.Contains(plan.args, "--empty-names") {
		r.say("S3 would begin again without any bucket, object or key. The objects' data stays, for a salvage. This step is final.")
		return r.tellWhatBackupHas(s)
	}
	for line := range strings.Lines(preview.String()) {
		if !strings.HasPrefix(line, "weedd: ") { // that asks for --yes
			fmt.Fprint(r.env.Stdout, strings.TrimPrefix(line, "nothing was changed; with --yes, "))
		}
	}
	r.say("This step is final. The newest changes are lost if only the others had them.")
	return nil
}

// probe returns the address of a lost node that accepts a connection again; "" if none does. It sends nothing.
func (r *run) probe(lost []missing) (address string) {
	dial := r.env.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	ctx, cancel := context.WithTimeout(r.ctx, probeTimeout)
	defer cancel()
	answers := make(chan string, len(lost))
	var probes sync.WaitGroup
	for _, m := range lost {
		if m.hasSuccessor || m.address == "" {
			continue
		}
		probes.Go(func() {
			if conn, err := dial(ctx, "tcp", m.address); err == nil {
				conn.Close()
				answers <- m.address
			}
		})
	}
	probes.Wait()
	close(answers)
	return <-answers
}

// recoverMetadata goes on with the metadata of one master, or with none.
func (r *run) recoverMetadata(s step) error {
	if r.view.S3 == nil {
		return errDeclined
	}
	r.begin("S3 does not answer, because most masters lack the list of its buckets, objects and keys.")
	r.say("If they get it back, as by a disk that is mounted again, nothing is lost.")
	for _, m := range r.view.S3.Members {
		if m.Error != "" {
			r.say("  %s: %s", m.Address, m.Error)
		}
	}
	lost := mastersAmong(missingNodes(r.view))
	if err := r.askAllGone(s, lost); err != nil {
		return err
	}
	if err := r.askOrWait(Question{Topic: IsStateGone, Remedy: s.Remedy, Text: "Have they lost it for good?"}); err != nil {
		return err
	}
	args, err := r.recoveryOf(cmp.Or(s.On, r.view.Leader.ID)) // any master could begin S3 again, but only one may
	if err != nil {
		return err
	}
	plan := recovery{append(args, "--names"), "go on with this copy", func() string { return r.probe(lost) }}
	if s.Kind == cluster.EmptyMetadata {
		plan = plan.emptying()
	}
	return r.recover(s, plan)
}
