package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/bulk"
)

// volumesReport is the output of a restore of volumes.
type volumesReport struct {
	DryRun  bool                  `json:"dry_run,omitempty"`
	Backups []restore.SelectedRun `json:"backups"`
	restore.VolumeReport
	// Earlier is a backup with volumes that these lack.
	Earlier *restore.EarlierRun `json:"earlier,omitempty"`
	// S3 is nil unless the whole backup is restored, and has metadata.
	S3 *restore.ObjectReport `json:"s3,omitempty"`
}

func restoreVolumes(cmd *cobra.Command, source *restore.Source, opt restoreOptions) error {
	selection, err := source.Select(opt.collections)
	if errors.Is(err, volume.ErrNotFound) {
		return explainMissingCollection(cmd, source, opt, err)
	}
	if err != nil {
		return err
	}
	if !opt.json {
		printRuns(linePrinter{cmd.OutOrStdout()}, selection.Runs)
	}
	progress := command.NewMeter(cmd.ErrOrStderr(), "restoring")
	c, err := connectAsAdmin(cmd.Context(), &opt.AdminFlags, progress)
	if err != nil {
		return err
	}
	defer c.Close()
	objects := objectsCommand{cmd: cmd, opt: opt, cluster: c, progress: progress}
	allObjects, err := objects.selectAll(source) // before the volumes, since a missing key refuses the whole restore
	if err != nil {
		return err
	}
	choices := restore.VolumeOptions{Unproven: opt.unproven, DryRun: opt.dryRun, Progress: progress, Vacate: c.S3().Vacate}
	if opt.replication != "" {
		placement, _ := volume.ParsePlacement(opt.replication) // check has accepted it
		choices.Replication = &placement
	}
	report := volumesReport{DryRun: opt.dryRun, Backups: selection.Runs}
	report.VolumeReport, err = restore.Volumes(cmd.Context(), c, selection, choices)
	progress.Done()
	if err != nil {
		return explainInterruption(err, report.inState(restore.VolumeRestored), opt.dryRun)
	}
	if len(opt.collections) > 0 || len(report.inState(restore.VolumeInUse)) == len(report.Volumes) {
		report.Earlier = source.FindEarlier(selection, opt.collections)
	}
	if !opt.json {
		report.print(linePrinter{cmd.OutOrStdout()}, opt, objects.advise)
	}
	switch {
	case len(opt.collections) > 0:
	case report.isRefused():
		objects.adviseS3Alone(source)
	default:
		objects.planned = report.restoredBytes()
		if report.S3, err = objects.restoreAll(source, allObjects, choices.Replication); err != nil {
			return err
		}
	}
	if opt.json {
		return cmp.Or(command.PrintJSON(cmd.OutOrStdout(), report), report.verdict())
	}
	return report.verdict()
}

func explainInterruption(err error, begun []restore.VolumeResult, dryRun bool) error {
	if dryRun || len(begun) == 0 {
		return err
	}
	return fmt.Errorf("the restore is not finished: %w; repeat the command to go on", err)
}

func (r volumesReport) inState(state restore.VolumeState) []restore.VolumeResult {
	return slices.DeleteFunc(slices.Clone(r.Volumes), func(v restore.VolumeResult) bool { return v.State != state })
}

func (r volumesReport) restoredBytes() (bytes int64) {
	for _, v := range r.inState(restore.VolumeRestored) {
		bytes += v.Bytes
	}
	return bytes
}

// isRefused reports whether a refusal has kept the restore from changing anything.
func (r volumesReport) isRefused() bool {
	return len(r.inState(restore.VolumeRefused)) > 0 && len(r.inState(restore.VolumeRestored))+len(r.inState(restore.VolumeFailed)) == 0
}

// verdict returns the error that the command ends with.
func (r volumesReport) verdict() error {
	refused, failed := r.inState(restore.VolumeRefused), r.inState(restore.VolumeFailed)
	switch {
	case r.isRefused():
		return fmt.Errorf("nothing was restored, because the cluster refuses %s", nameVolumes(refused))
	case len(refused)+len(failed) > 0:
		return fmt.Errorf("%s could not be restored; remove the cause, and repeat the command", nameVolumes(append(refused, failed...)))
	case slices.ContainsFunc(r.Backups, func(b restore.SelectedRun) bool { return len(b.Missing) > 0 }),
		slices.ContainsFunc(r.Volumes, func(v restore.VolumeResult) bool { return len(problemsOf(v)) > 0 }):
		return command.WithExitCode(exitIncomplete, errors.New("the restore is incomplete: files are missing, or may be"))
	case r.S3 != nil && !r.S3.IsComplete():
		return errObjectsIncomplete
	}
	return nil
}

// problemsOf says why a volume may lack files.
func problemsOf(v restore.VolumeResult) (problems []string) {
	add := func(what, detail string) {
		problems = append(problems, fmt.Sprintf("volume %d %s: %s", v.Volume, what, detail))
	}
	switch {
	case v.Why != "":
		return []string{v.Why}
	case v.State == restore.VolumeNotSaved:
		add("is not in the backup", describeLoss(v.NotSaved))
		fallthrough
	case v.State != restore.VolumeRestored:
		return problems
	}
	if !v.AsOf.IsZero() {
		add("is as of "+formatTime(v.AsOf), "the later backup could not read it")
	}
	if v.NotSaved.Any() {
		add("lacks what the backup could not save", describeLoss(v.NotSaved))
	}
	if v.Damage.Any() {
		add("lacks what is damaged", describeLoss(v.Damage))
	}
	return problems
}

func describeLoss(m bulk.Missing) string {
	if m.Count == 0 {
		return m.Why
	}
	return strings.TrimSuffix(fmt.Sprintf("%s (%s); %s", volume.Count(m.Count, "file"), nameSome(m.Files, m.Count), m.Why), "; ")
}

// nameSome joins the first maxListed of names, and says how many more there are. all is their full
// number, which may exceed len(names).
func nameSome(names []string, all int) string {
	names = names[:min(len(names), maxListed)]
	if more := all - len(names); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, " "), more)
	}
	return strings.Join(names, " ")
}

func nameVolumes(volumes []restore.VolumeResult) string {
	ids := make([]volume.ID, len(volumes))
	for i, v := range volumes {
		ids[i] = v.Volume
	}
	return nameVolumeIDs(ids)
}

func nameVolumeIDs(ids []volume.ID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	return volume.Agree(len(ids), "volume ", "volumes ") + nameSome(names, len(ids))
}

// linePrinter prints lines, whatever the arguments contain.
type linePrinter struct{ out io.Writer }

func (p linePrinter) linef(format string, args ...any) {
	fmt.Fprintln(p.out, command.EscapeLine(fmt.Sprintf(format, args...)))
}

// print shows the report. advise makes a command line of words.
func (r volumesReport) print(p linePrinter, opt restoreOptions, advise func(words ...string) string) {
	r.printRestored(p)
	printReplications(p, r.Replications, advise)
	if inUse := r.inState(restore.VolumeInUse); len(inUse) > 0 {
		p.linef("in use and left alone: %s", nameVolumes(inUse))
		p.linef("  files that were deleted from a volume in use return only when they are named:")
		p.linef("  weedd ls COLLECTION --backup %s --at TIME | %s", opt.quotedDir(), advise("restore", opt.dir, "-", "--at", "TIME"))
	}
	unproven := 0
	for _, v := range r.Volumes {
		for _, problem := range problemsOf(v) {
			p.linef("%s", problem)
		}
		unproven += v.Unproven
	}
	if unproven > 0 {
		p.linef("%s intact, but the lost part of the backup may have deleted or replaced them; --unproven includes them, also for named files",
			volume.Count(unproven, "file")+volume.Agree(unproven, " is", " are"))
	}
	if len(r.Unfinished) > 0 {
		p.linef("not finished by an earlier restore, and serving no file: %s; repeat that restore, or give them up with weedd forget", nameVolumeIDs(r.Unfinished))
	}
	if e := r.Earlier; e != nil {
		words := []string{"restore", opt.dir, "--at", fmt.Sprint(e.Number)}
		for _, name := range e.Collections {
			words = append(words, "--collection", name)
		}
		p.linef("%s has more volumes; if they were deleted by mistake: %s", e.RunID, advise(words...))
	}
}

// printRuns says which backups are used. That comes before the work, so that a wrong choice can be interrupted.
func printRuns(p linePrinter, runs []restore.SelectedRun) {
	for _, run := range runs {
		p.linef("%sfrom %s", nameCollections(run.Collections), run.RunID)
		for _, missing := range run.Missing {
			p.linef("that backup is incomplete: %s", missing)
		}
	}
}

func nameCollections(names []string) (prefix string) {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s: ", volume.Agree(len(names), "collection", "collections"), strings.Trim(fmt.Sprintf("%q", names), "[]"))
}

func (r volumesReport) printRestored(p linePrinter) {
	restored := r.inState(restore.VolumeRestored)
	changed := map[string][]restore.VolumeResult{}
	for _, v := range restored {
		if v.Wanted != nil && v.Wanted.Placement != v.Spec.Placement {
			change := fmt.Sprintf("replication %s instead of %s", v.Spec.Placement, v.Wanted.Placement)
			changed[change] = append(changed[change], v)
		}
		if v.Wanted != nil && v.Wanted.Disk != v.Spec.Disk {
			change := fmt.Sprintf("disk type %s instead of %s", cmp.Or(v.Spec.Disk, "hdd"), cmp.Or(v.Wanted.Disk, "hdd"))
			changed[change] = append(changed[change], v)
		}
	}
	verb := "restored"
	if r.DryRun {
		verb = "would restore"
	}
	p.linef("%s %s, %s", verb, volume.Count(len(restored), "volume"), command.FormatBytes(r.restoredBytes()))
	if taken := slices.DeleteFunc(restored, func(v restore.VolumeResult) bool { return !v.WasTaken }); len(taken) > 0 {
		p.linef("in place of this cluster's own %s, which had no files; objects move to other volumes", nameVolumes(taken))
	}
	for _, change := range slices.Sorted(maps.Keys(changed)) {
		p.linef("%s, to fit this cluster: %s", change, nameVolumes(changed[change]))
	}
}

// explainMissingCollection adds advice to err, which says that the backup lacks one of the collections.
func explainMissingCollection(cmd *cobra.Command, source *restore.Source, opt restoreOptions, err error) error {
	for _, name := range opt.collections {
		if _, err := source.Select([]string{name}); !errors.Is(err, volume.ErrNotFound) {
			continue
		}
		b, ok := findBucket(cmd.Context(), source, name)
		if !ok {
			continue
		}
		words := []string{"restore", opt.dir, b.URL()}
		if opt.at != "" {
			words = append(words, "--at", opt.at)
		}
		if opt.dryRun {
			words = append(words, "--dry-run")
		}
		return b.Explain("to restore its objects: %s", opt.CommandLine(cmd, words...))
	}
	return fmt.Errorf("%w; weedd ls --backup %s lists the collections", err, opt.quotedDir())
}
