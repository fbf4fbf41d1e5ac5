package backupcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/filelist"
	"weedd/volume"
)

// fileBatch is how many named files are in memory at a time.
const fileBatch = 10_000

func restoreFiles(cmd *cobra.Command, source *restore.Source, args []string, opt restoreOptions) error {
	ctx := cmd.Context()
	progress := command.NewMeter(cmd.ErrOrStderr(), "restoring")
	c, err := connectAsAdmin(ctx, &opt.AdminFlags, progress)
	if err != nil {
		return err
	}
	defer c.Close()
	finder := restore.NewFinder(source, opt.unproven)
	defer finder.Close()
	files := restore.NewFiles(c, finder, restore.FileOptions{Overwrite: opt.overwrite, DryRun: opt.dryRun, Progress: progress})
	report := &filesReport{
		out: cmd.OutOrStdout(), opt: opt, states: map[restore.FileState]int{}, backups: map[string]int{}, advice: map[string]bool{},
		advise: func(words ...string) string { return opt.CommandLine(cmd, words...) },
	}
	badLine := func(err error) {
		report.badLines++
		progress.Noticef("standard input: %v", err)
	}
	err = eachBatch(args, cmd.InOrStdin(), badLine, func(ids []volume.FileID) error {
		results, err := files.Restore(ctx, ids)
		progress.Done()
		return errors.Join(err, report.add(results))
	})
	if err != nil {
		return err
	}
	if !opt.json {
		report.printSummary()
	}
	return report.verdict()
}

// eachBatch calls do with the ids in args, and with those in stdin for "-". A batch has no id twice.
func eachBatch(args []string, stdin io.Reader, badLine func(error), do func([]volume.FileID) error) error {
	var batch []volume.FileID
	seen := map[volume.FileID]bool{}
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		full := batch
		batch = nil
		clear(seen)
		return do(full)
	}
	add := func(e filelist.Entry, bad error) error {
		if bad != nil {
			badLine(bad)
		} else if id := e.ID(); !seen[id] {
			seen[id] = true
			batch = append(batch, id)
		}
		if len(batch) < fileBatch {
			return nil
		}
		return flush()
	}
	for _, arg := range args {
		var err error
		if arg == "-" {
			err = filelist.Each(stdin, add)
		} else {
			err = add(filelist.Entry{FID: arg}, nil)
		}
		if err != nil {
			return err
		}
	}
	return flush()
}

// filesReport prints the results for named files as they come, and sums them up.
type filesReport struct {
	out    io.Writer
	opt    restoreOptions
	advise func(words ...string) string

	states   map[restore.FileState]int
	backups  map[string]int // restored files by their run
	advice   map[string]bool
	badLines int
}

func (r *filesReport) add(results []restore.FileResult) error {
	for _, f := range results {
		r.states[f.State]++
		if f.State == restore.FileRestored {
			r.backups[f.Backup.String()]++
		}
		if advice := r.adviceFor(f); advice != "" {
			r.advice[advice] = true
		}
		if r.opt.json {
			if err := json.NewEncoder(r.out).Encode(f); err != nil {
				return err
			}
		} else if f.Why != "" {
			linePrinter{r.out}.linef("%s: %s", strings.TrimSpace(f.ID+" "+f.Name), f.Why)
		}
	}
	return nil
}

func (r *filesReport) adviceFor(f restore.FileResult) string {
	switch f.State {
	case restore.FileNewer:
		if !r.opt.overwrite {
			return "--overwrite replaces files that have other content now"
		}
		return "if an id was issued again, the earlier file can still be fetched: weedd restore " + r.opt.quotedDir() + " ID -o FILE"
	case restore.FileExpired:
		return "the content of an expired file can still be fetched: weedd restore " + r.opt.quotedDir() + " ID -o FILE"
	case restore.FileUnproven:
		return "--unproven restores files that the lost part of the backup may have deleted or replaced"
	case restore.FileNoVolume:
		return "a volume that is not in use returns only as a whole: " + r.advise("restore", r.opt.dir, "--at", fmt.Sprint(f.Backup.Number), "--collection", f.Collection)
	case restore.FileReadOnly:
		return "make the volume writable, and repeat the command: " + r.advise("readonly", "--undo", f.Volume.String())
	case restore.FileRefused:
		return "the content of a refused file can still be fetched: weedd restore " + r.opt.quotedDir() + " ID -o FILE"
	}
	return ""
}

func (r *filesReport) printSummary() {
	p, verb := linePrinter{r.out}, "restored"
	if r.opt.dryRun {
		verb = "would restore"
	}
	for _, run := range slices.Sorted(maps.Keys(r.backups)) {
		p.linef("%s %s from %s", verb, volume.Count(r.backups[run], "file"), run)
	}
	if len(r.backups) == 0 {
		p.linef("%s no file", verb)
	}
	if n := r.states[restore.FileUnchanged]; n > 0 {
		p.linef("%s in the cluster already", volume.Count(n, "file")+volume.Agree(n, " is", " are"))
	}
	for _, advice := range slices.Sorted(maps.Keys(r.advice)) {
		p.linef("%s", advice)
	}
}

// verdict returns the error that the command ends with.
func (r *filesReport) verdict() error {
	all := r.badLines
	for _, n := range r.states {
		all += n
	}
	good := r.states[restore.FileRestored] + r.states[restore.FileUnchanged]
	err := fmt.Errorf("not restored: %d of %s", all-good, volume.Count(all, "file"))
	switch {
	case all == 0:
		return errors.New("standard input has no file ids")
	case good == all:
		return nil
	case r.states[restore.FileFailed]+r.states[restore.FileRefused] > 0:
		return err
	}
	return command.WithExitCode(exitIncomplete, err)
}
