package fix

import (
	"errors"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/store/volumedir"
)

// The disks of a host that has one node for all of them.

// hostOfServer names the host of a volume server.
func (r *run) hostOfServer(id cluster.NodeID) string {
	for _, n := range r.view.Nodes {
		if n.ID == id {
			return missing{id: id, name: n.Name, address: n.URL}.String()
		}
	}
	return string(id)
}

// askDirGone asks whether the disk of a directory is gone for good. host names the host of the node.
func (r *run) askDirGone(s step, node cluster.NodeID, host, dir string) error {
	r.say("If it is only unmounted, or has a loose cable, it can come back, and nothing is lost.")
	err := r.askOrWait(Question{Topic: IsDiskGone, Remedy: s.Remedy, Node: node, Path: dir, Text: "Is that disk dead or failing for good?"})
	if errors.Is(err, errWait) {
		r.toDo("On %s, stop weedd, check the disk of %s with dmesg and fsck, mount it, and start weedd.", host, dir)
	}
	r.gone[string(node)+dir] = err == nil
	return err
}

// tellOfFailedDir begins a step about a directory that has failed, and asks whether its disk is gone for good.
func (r *run) tellOfFailedDir(s step) error {
	node, dir := s.Nodes[0], s.Paths[0]
	if r.gone[string(node)+dir] {
		return nil
	}
	r.begin("A disk of %s has failed (%s).", r.hostOfServer(node), s.problems[0].What)
	r.tellWhatIsUnreadable()
	return r.askDirGone(s, node, r.hostOfServer(node), dir)
}

// drainDisk has the copies of a failed disk rebuilt on the others.
func (r *run) drainDisk(s step) error {
	if err := r.tellOfFailedDir(s); err != nil {
		return err
	}
	if err := r.lookAgain(s); err != nil {
		return err
	}
	if err := r.change("drain", string(s.Nodes[0]), s.Paths[0]); err != nil {
		return err
	}
	r.say("Leave that disk in until weedd fix says how to exchange it. That is once the other disks have its data.")
	r.mustRunAgain = true
	return nil
}

// exchangeDisk says how to put in a new disk.
func (r *run) exchangeDisk(s step) error {
	if s.problems[0].Severity == cluster.SeverityError { // otherwise it was given up before
		if err := r.tellOfFailedDir(s); err != nil {
			return err
		}
	}
	r.noteExchange(r.hostOfServer(s.Nodes[0]), s.Paths[0])
	return errDeclined
}

// exchangeOwnDisk is exchangeDisk for a disk that keeps weedd on this host from starting.
func (r *run) exchangeOwnDisk(dir string) error {
	r.say("It cannot start, because the disk with %s is missing, or was exchanged.", dir)
	if err := r.askDirGone(step{}, "", "this host", dir); err != nil {
		return err
	}
	r.noteExchange("this host", dir)
	return errWait
}

func (r *run) noteExchange(host, dir string) {
	r.toDo("On %s, run systemctl stop weedd, and mount a new disk where the one with %s was. Keep the old disk for now. Then type there:", host, dir)
	r.toType("install -d -o weedd -g weedd -m 750 " + volume.ShellQuote(dir))
	r.toType("install -o weedd -g weedd -m 640 /dev/null " + volume.ShellQuote(dir+"/"+volumedir.MarkerName))
	r.toType("systemctl restart weedd")
	r.mustRunAgain = true
}

// useDisk lets a disk take data again, as after its exchange.
func (r *run) useDisk(s step) error {
	r.begin("The disk with %s on %s works, but takes no data, because it was drained.", s.Paths[0], r.hostOfServer(s.Nodes[0]))
	if err := r.offer(s, MayGoOn, "Is it a new or sound disk, which is to take data again?"); err != nil {
		return err
	}
	if err := r.lookAgain(s); err != nil {
		return err
	}
	return r.change("drain", "--undo", string(s.Nodes[0]), s.Paths[0])
}

// The disks of a host with the setting disks. Its supervisor checks each path against its own configuration.

// askDiskGone asks whether a faulty disk is gone for good.
func (r *run) askDiskGone(s step, d cluster.HostDisk) error {
	if r.gone[string(d.Node)] {
		return nil
	}
	q := Question{Topic: IsDiskGone, Remedy: s.Remedy, Node: d.Node, Path: d.Path}
	q.Text = fmt.Sprintf("Is the disk that was at %s gone for good?", d.Path)
	r.say("The %s.", d.Fault())
	err := r.askOrWait(q)
	if errors.Is(err, errWait) {
		r.toDo("Bring back the disk at %s: %s. weedd then uses it by itself.", d.Path, d.HowToBringBack())
	}
	r.gone[string(d.Node)] = err == nil
	return err
}

// replaceDisk puts a blank disk in the place of a faulty one.
func (r *run) replaceDisk(s step) error {
	faulty := r.view.Disks.Faulty()
	i := slices.IndexFunc(faulty, func(d cluster.HostDisk) bool { return d.Path == s.Paths[0] })
	if i < 0 {
		return errDeclined
	}
	r.begin("A disk is out of use. If it works again, nothing is lost.")
	r.tellWhatIsUnreadable()
	if err := r.askDiskGone(s, faulty[i]); err != nil {
		return err
	}
	replace, err := r.findBlankDisk(s, faulty[i])
	if err != nil {
		return err
	}
	if s.Kind == cluster.GiveUpDisk {
		r.say("The other disks may lack some of its data. Keep the old disk: if it can ever be read, weedd fix takes that back.")
		replace, err = append(replace, "--force"), r.confirmLoss(s, "give up "+s.Paths[0])
	} else {
		err = r.lookAgain(s)
	}
	if err != nil {
		return err
	}
	return r.change(replace...)
}

// findBlankDisk returns the command that replaces old, once the person has mounted a blank disk.
func (r *run) findBlankDisk(s step, old cluster.HostDisk) (replace []string, _ error) {
	for _, d := range r.view.Disks.Disks {
		if d.State != cluster.DiskBlank || d.Unfit != "" || !isPlainPath(d.Path) {
			continue
		}
		err := r.offer(s, MayGoOn, fmt.Sprintf("A blank disk is mounted at %s. Is it to take the old one's place?", d.Path))
		if !errors.Is(err, errDeclined) {
			return []string{"disk", "replace", d.Path, "--old", old.Path}, err
		}
	}
	how := fmt.Sprintf("Unmount the old disk if it is still mounted (umount -l %s), and mount a blank one there.", volume.ShellQuote(old.Path))
	r.say("%s weedd can keep running. DISKS.md has the steps.", how)
	err := r.askOrWait(Question{Topic: IsDone, Remedy: s.Remedy, Path: old.Path, Text: "Is a blank disk mounted at " + old.Path + "?"})
	if errors.Is(err, errWait) {
		r.toDo("%s Without a spare disk, weedd status says whether weedd disk remove will do.", how)
	}
	return []string{"disk", "replace", old.Path, "--old", old.Path}, err
}

// returnDisk gives a replaced disk its place again.
func (r *run) returnDisk(s step) error {
	r.begin("The store has stopped, but the replaced disk at %s has what it needs to go on.", s.Paths[0])
	if err := r.offer(s, MayGoOn, "Put that disk back in its place?"); err != nil {
		return orWait(err)
	}
	return r.change("disk", "replace", "--undo", s.Paths[0])
}

// rescueDisk takes back the data that only a former disk has.
func (r *run) rescueDisk(s step) error {
	r.begin("The disk at %s has left the store, but has data that the store lacks.", s.Paths[0])
	if err := r.offer(s, MayGoOn, "Copy that data back? The disk is only read."); err != nil {
		return err
	}
	err := r.change("disk", "rescue", s.Paths[0])
	if !needsYes(err) { // otherwise it has listed outdated or damaged copies
		return err
	}
	r.say("Taking those is final: a better copy that turns up later is not used.")
	if err := r.confirmLoss(s, "take what is left"); err != nil {
		return err
	}
	return r.change("disk", "rescue", s.Paths[0], "--yes")
}
