package fix

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/operator"
	"weedd/volume"
)

// countTimeout bounds the search for the objects in some volumes.
const countTimeout = 2 * time.Minute

// contents is what some volumes hold, in the user's terms.
type contents struct {
	objects     *operator.ObjectCost // nil if none is a volume of S3
	collections []string             // of files by id
}

// contentsOf finds what the volumes hold for which selects is true. They must have a problem.
func (r *run) contentsOf(selects func(cluster.ViewVolume) bool) (c contents, _ error) {
	v, err := r.status("--with-problems")
	if err == nil && v.Leader.ID == "" {
		err = errors.New("no master leads")
	}
	var ofS3 []volume.ID
	for _, vol := range v.Volumes {
		switch collection := vol.Entry.Spec.Collection; {
		case !selects(vol):
		case volume.IsReserved(collection):
			ofS3 = append(ofS3, vol.Entry.Volume)
		default:
			c.collections = append(c.collections, cmp.Or(collection, volume.NoCollection))
		}
	}
	c.collections = sortedSet(c.collections)
	if len(ofS3) > 0 && (v.S3 == nil || !v.S3.IsServed()) {
		c.objects = &operator.ObjectCost{Incomplete: "S3 does not answer"}
	} else if len(ofS3) > 0 {
		ctx, cancel := context.WithTimeout(r.ctx, countTimeout)
		defer cancel()
		c.objects = operator.CountObjects(ctx, r.Masters, ofS3)
	}
	return c, err
}

// lines describes the contents, with their fate at the end of each line. It returns none if they are known to be empty.
func (c contents) lines(fate string) (lines []string) {
	switch o := c.objects; {
	case o == nil:
	case o.Objects == 0 && o.Incomplete != "":
		lines = append(lines, fmt.Sprintf("Some objects %s. They cannot be counted now: %s.", fate, o.Incomplete))
	case o.Incomplete != "":
		lines = append(lines, fmt.Sprintf("At least %s (%s) %s.", volume.Count(o.Objects, "object"), o.ByBucket(), fate))
	case o.Objects > 0:
		lines = append(lines, fmt.Sprintf("%s (%s) %s.", volume.Count(o.Objects, "object"), o.ByBucket(), fate))
	}
	if len(c.collections) > 0 {
		lines = append(lines, fmt.Sprintf("Some files by id (in %s) %s.", strings.Join(c.collections, ", "), fate))
	}
	return lines
}

// tellWhatIsUnreadable says what the absence of hosts or disks costs now.
func (r *run) tellWhatIsUnreadable() {
	c, err := r.contentsOf(cluster.ViewVolume.IsUnreadable)
	lines := c.lines("cannot be read meanwhile")
	if lost := r.view.S3.LostBlobs(); lost != nil && lost.Blobs > 0 {
		lines = append(lines, "Some objects lack data. What is down may have the only copy of it, so bring that back if you can.")
	}
	isKnown := err == nil && !r.view.S3.IsUnchecked()
	if isKnown && len(lines) == 0 && !r.view.S3.HasAcceptedLoss() && !slices.ContainsFunc(r.view.Problems, lacksData) {
		lines = []string{"All data can still be read."}
	}
	for _, line := range lines {
		r.say("%s", line)
	}
}

// mergeForks merges copies that have taken different writes.
func (r *run) mergeForks(s step) error {
	r.begin("Copies of the same data have taken different writes, as after a host was restored from a snapshot.")
	c, _ := r.contentsOf(func(v cluster.ViewVolume) bool { return slices.Contains(s.Volumes, v.Entry.Volume) }) // a merge loses none of them
	for _, line := range c.lines("may be unreadable until they are merged") {
		r.say("%s", line)
	}
	r.say("A merge keeps what each copy has. If both have changed the same file by id, the later change wins.")
	if err := r.offer(s, MayGoOn, "Merge them?"); err != nil {
		return err
	}
	if err := r.lookAgain(s); err != nil {
		return err
	}
	return r.change(append([]string{"merge"}, volumeArguments(s.Volumes)...)...)
}

// giveUpCopies forgets the volumes that have no copy left, and promotes the best copy of the others.
func (r *run) giveUpCopies(s step) error {
	r.begin("Some data is on none of the hosts and disks that are left, or only in an outdated copy.")
	forgotten, err := r.contentsOf(func(v cluster.ViewVolume) bool { return slices.Contains(s.Volumes, v.Entry.Volume) })
	promoted, err2 := r.contentsOf(func(v cluster.ViewVolume) bool { return s.Promote[v.Entry.Volume] != "" })
	if err := cmp.Or(err, err2); err != nil {
		return errChanged
	}
	cost := slices.Concat(forgotten.lines("would lose data"), promoted.lines("may lose data, if they are recent"))
	for _, line := range cost {
		r.say("%s", line)
	}
	r.say("If a lost host or disk can still be read, bring it back instead: then nothing is lost.")
	if len(cost) == 0 {
		r.say("No object has data there. But uploads whose names were lost may have.")
	} else if err := r.tellWhatBackupHas(s); err != nil {
		return err
	}
	r.say("A backup can repair that data only after you give it up. This step is final.")
	restores := r.restoresOfFiles(forgotten.collections, promoted.collections)
	for _, files := range restores { // no status tells of their loss, so a later run could not offer this
		r.say("Note this line, in case this run is interrupted. It brings back the files of %s:  %s", files.collection, files)
	}
	if err := r.confirmLoss(s, phraseFor(forgotten, promoted)); err != nil {
		return err
	}
	var failure error
	if len(s.Volumes) > 0 {
		failure = r.changeQuietly(slices.Concat([]string{"forget"}, volumeArguments(s.Volumes), []string{"--yes"})...)
	}
	for _, id := range slices.Sorted(maps.Keys(s.Promote)) {
		failure = errors.Join(failure, r.changeQuietly("promote", id.String(), string(s.Promote[id]), "--yes"))
	}
	for _, files := range restores {
		r.restoreFiles(s, files)
	}
	return failure
}

func phraseFor(all ...contents) string {
	objects := 0
	for _, c := range all {
		if c.objects != nil {
			objects += c.objects.Objects
		}
	}
	if objects == 0 {
		return "give up that data"
	}
	return "give up " + volume.Count(objects, "object")
}

// A fileRestore brings back the files by id that a collection has lost.
type fileRestore struct {
	collection string
	list       []string // the command whose output names them; nil if whole volumes are restored
	restore    []string
}

func (f fileRestore) String() string {
	if f.list == nil {
		return commandLine(f.restore...)
	}
	return commandLine(f.list...) + " | " + commandLine(f.restore...)
}

// restoresOfFiles returns the restores for the collections that have forgotten volumes, and for those with promoted ones.
func (r *run) restoresOfFiles(forgotten, promoted []string) (all []fileRestore) {
	for _, name := range forgotten {
		all = append(all, fileRestore{name, nil, r.backup.command("restore", "--collection="+name)})
	}
	for _, name := range promoted {
		if name == volume.NoCollection || plainWord.MatchString(name) {
			all = append(all, fileRestore{name, r.backup.command("ls " + name + " --backup"), r.backup.command("restore", "-")})
		}
	}
	return all
}

// restoreFiles offers a restore of files by id. If it does not happen, it is left to do.
func (r *run) restoreFiles(s step, f fileRestore) {
	r.lose("Files by id in %s that only the lost disks had, and that no backup has.", f.collection)
	if !r.backup.exists() || r.tryRestoreFiles(s, f) == nil {
		return
	}
	r.toDo("Get the files of %s back from the backup, once uploads work:", f.collection)
	r.toType(f.String())
	r.lacksFiles = true
}

func (r *run) tryRestoreFiles(s step, f fileRestore) error {
	var files bytes.Buffer
	if f.list != nil {
		if err := r.execute(nil, &files, r.env.Stderr, f.list); err != nil {
			return err
		}
	}
	err := r.execute(bytes.NewReader(files.Bytes()), r.env.Stdout, r.env.Stderr, append(f.restore, "--dry-run"))
	if err != nil && command.ExitCode(err) != command.ExitIncomplete {
		return err
	}
	if err := r.offer(s, MayRestore, "Restore that? Files that were deleted since the backup may return."); err != nil {
		return err
	}
	r.broughtBack = true
	return r.changeWith(&files, f.restore...)
}
