package s3cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/s3import"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	followPause    = 10 * time.Second // between two rounds of --follow
	importLineTime = 30 * time.Second // between two lines of progress
)

// importRun is one run of weedd s3 import.
type importRun struct {
	*importOptions
	s3import.Import
	userState
	cmd    *cobra.Command
	admin  *admin.Cluster
	meter  *command.Meter
	report importReport

	bucketChecks []s3import.Check
	rounds       int // that --follow has completed
}

// run does the work, and prints the report, also of work that has failed.
func (r *importRun) run(c *admin.Cluster) error {
	ctx := r.cmd.Context()
	r.admin, r.Store = c, c.S3()
	r.report = importReport{Source: r.Server.Endpoint, DryRun: r.dryRun, Compare: r.compare, isAbort: r.abort, Began: time.Now().UTC().Truncate(time.Second)}
	if r.list {
		r.Found = func(bucket string, f s3import.Finding) {
			r.meter.Noticef("%s: %s", f.Kind, describeFinding(bucket, f))
		}
	}
	choose := r.Select
	if r.abort || r.asIs {
		choose = r.SelectBegun
	}
	if err := choose(ctx); err != nil {
		return err
	}
	if len(r.Buckets) == 0 && (r.abort || r.asIs) {
		return fmt.Errorf("no bucket is being imported from %s; weedd status shows the unfinished imports", r.Server.Endpoint)
	}
	if err := r.checkNamesOfBuckets(); err != nil {
		return err
	}
	if r.finish {
		if err := r.Recall(ctx); err != nil {
			return err
		}
	}
	hasWork := len(r.Pending()) > 0 || r.bringsUsers()
	err := r.work(ctx)
	r.report.isInterrupted = ctx.Err() != nil
	switch {
	case ctx.Err() != nil && r.follow && r.rounds > 0: // Ctrl-C is the normal end of --follow
		err = nil
	case ctx.Err() != nil && err != nil:
		err = errors.New("interrupted; the same command goes on with it")
	case err == nil && !hasWork && !r.finish && !r.compare && len(r.Buckets) > 0:
		err = errors.New("nothing was done, because an import changes neither a finished bucket, nor one that it has not created")
	}
	if command.ExitCode(err) == command.ExitUsage { // the operator has seen the report already, and has declined
		return err
	}
	r.updateReport()
	err = cmp.Or(err, r.report.failure())
	if err != nil {
		r.report.Error = err.Error()
	}
	return cmp.Or(r.print(r.cmd, r.report, r.text()), err)
}

func (r *importRun) text() string {
	if r.details {
		return r.result() + "\n" + r.report.details()
	}
	return r.result() + "\nWith --details, the report has each bucket, setting, user and check.\n"
}

// preview returns what the operator must know before a finish.
func (r *importRun) preview() string {
	if r.details {
		return r.report.totals() + "\n\n" + r.report.details()
	}
	var b strings.Builder
	var final []string
	for _, k := range r.Pending() {
		final = append(final, finalLines(k)...)
	}
	fmt.Fprintln(&b, r.report.totals())
	addSection(&b, "To do, or to know", firstPoints(r.report.points()))
	addSection(&b, "Locks and lifecycle rules", final)
	return b.String()
}

// checkNamesOfBuckets refuses keys for a bucket that the source lacks. A run for some buckets may bring those of others.
func (r *importRun) checkNamesOfBuckets() error {
	isUnknown := func(name string) bool {
		return len(r.Names) == 0 && !slices.ContainsFunc(r.Buckets, func(b *s3import.Bucket) bool { return b.Name == name })
	}
	for name := range r.Keys {
		if isUnknown(name) {
			return command.UsageError("--keys: the source has no bucket %s; each line must have the form BUCKET/KEY", name)
		}
	}
	for name := range r.CustomerKeys {
		if isUnknown(name) {
			return command.UsageError("--customer-key: the source has no bucket %s", name)
		}
	}
	return nil
}

func (r *importRun) work(ctx context.Context) error {
	switch {
	case r.compare:
		return r.check(ctx, r.Compare)
	case len(r.Pending()) == 0:
		if r.finish { // a repetition must not turn the exit code into 0
			r.report.Checks = r.EarlierChecks(s3import.Finished)
		}
		if r.finish && !r.bringsUsers() {
			r.report.Checks = r.WithShared(r.report.Checks, s3import.Finished)
		}
		return r.addUsers(ctx)
	case r.abort:
		return r.abortAll(ctx)
	case r.asIs:
		unasked := s3import.Check{Name: "comparison with the source", Outcome: s3import.NotRun, Detail: "--as-is does not ask the source, so secrets that it has revoked since the last run still work here"}
		r.report.Checks = r.WithShared(append(r.EarlierChecks(s3import.Importing), unasked), s3import.Importing)
		return r.askAndFinish(ctx)
	}
	// The last pass is to be short, so it does without a survey if it can.
	if !r.finish || slices.ContainsFunc(r.Pending(), func(b *s3import.Bucket) bool { return b.State == s3import.New }) {
		if err := r.survey(ctx); err != nil {
			return err
		}
	}
	if err := r.addUsers(ctx); err != nil || r.dryRun { // before the buckets, whose policies may name the users
		return err
	}
	switch err := r.copy(ctx); {
	case err != nil:
		return err
	case r.follow:
		return r.keepFollowing(ctx)
	case !r.finish:
		return nil
	}
	if r.LastPass() > 0 {
		r.meter.Noticef("the last pass will take about %v", r.LastPass())
	}
	if err := r.withProgress("last pass", func() error { return r.Settle(ctx) }); err != nil {
		return fmt.Errorf("no bucket was finished: %w", err)
	}
	if err := r.check(ctx, r.Prove); err != nil {
		return fmt.Errorf("no bucket was finished: %w", err)
	}
	return r.askAndFinish(ctx)
}

// check makes the checks of the buckets, and those of the users. It fails if one rules out the finish.
func (r *importRun) check(ctx context.Context, ofBuckets func(context.Context) ([]s3import.Check, error)) error {
	err := r.withProgress("checking", func() (err error) {
		r.bucketChecks, err = ofBuckets(ctx)
		return err
	})
	r.report.Checks = r.bucketChecks
	if err != nil {
		return err
	}
	return r.addUserChecks(ctx)
}

// addUserChecks checks the users anew. It fails if any check of the report rules out the finish.
func (r *importRun) addUserChecks(ctx context.Context) error {
	shared := r.checkUsers(ctx)
	r.report.Checks = slices.Concat(r.bucketChecks, shared)
	for _, check := range shared {
		if err := r.SaveShared(ctx, check); err != nil {
			return err
		}
	}
	r.report.Checks = r.WithShared(r.report.Checks, s3import.Importing)
	if slices.ContainsFunc(r.report.Checks, s3import.Check.RefusesFinish) {
		return r.report.failedChecks()
	}
	return ctx.Err()
}

// survey counts what there is to copy. Unless it is a dry run, it asks if there is no room, and with --details says what does not come.
func (r *importRun) survey(ctx context.Context) error {
	round := s3import.Survey
	if r.dryRun {
		round = s3import.DryRun
	}
	var sum s3import.Counts
	err := r.withProgress("counting", func() (err error) {
		sum, err = r.Run(ctx, round)
		return err
	})
	if err != nil {
		return err
	}
	room, err := s3import.MeasureRoom(ctx, r.admin, sum.CopiedBytes)
	if err != nil {
		return err
	}
	if r.dryRun {
		r.report.Room, r.report.losses = &room, r.visitorLosses(ctx)
		return nil
	}
	if r.details {
		for _, line := range noteLines(r.Buckets) {
			r.meter.Notice(line)
		}
	}
	r.meter.Noticef("%s to copy. %s", volume.Count(sum.Copied, "version"), describeRoom(room))
	if !room.Fits {
		if err := command.Consent(r.cmd, r.yes, "import all the same"); err != nil {
			return err
		}
	}
	if room.Bytes > 0 {
		r.meter.Start(room.Bytes)
	}
	return nil
}

// copy makes one round, and says what it has changed and what has failed.
func (r *importRun) copy(ctx context.Context) error {
	var sum s3import.Counts
	err := r.withProgress("copying", func() (err error) {
		sum, err = r.Run(ctx, s3import.Copy)
		return err
	})
	r.meter.Done()
	err = cmp.Or(err, r.recordRights(ctx))
	if err != nil || !r.follow {
		return err
	}
	for _, b := range r.Buckets {
		if b.Error != "" {
			r.meter.Noticef("bucket %s: %s", b.Name, b.Error)
		}
		if n := b.Count(s3import.MassRemoval); n > 0 {
			r.meter.Noticef("bucket %s: %s. %s", b.Name, volume.Count(n, "version"), b.Explain(s3import.MassRemoval))
		}
	}
	r.rounds++
	if sum.Changes()+sum.Unsettled > 0 || r.rounds == 1 {
		line := time.Now().Format(time.TimeOnly) + ": " + describeChanges(sum)
		if r.LastPass() > 0 {
			line += fmt.Sprintf("; --finish would take about %v", r.LastPass())
		}
		r.meter.Notice(line)
	}
	return nil
}

// recordRights saves what the run knows of users and visitors, also after Ctrl-C.
func (r *importRun) recordRights(ctx context.Context) error {
	if ctx.Err() != nil {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), s3import.LastSaveTime)
		defer cancel()
		ctx = last
	}
	const areOfVisitors = true
	r.report.losses = r.visitorLosses(ctx)
	return cmp.Or(r.recordUsers(ctx), r.recordLosses(ctx, r.report.losses, areOfVisitors))
}

// keepFollowing repeats rounds until the context ends. It outlasts a source or a cluster that is down.
func (r *importRun) keepFollowing(ctx context.Context) error {
	for len(r.Pending()) > 0 {
		if !pace.Sleep(ctx, followPause) {
			return ctx.Err()
		}
		err := r.Select(ctx)
		if err == nil {
			err = errors.Join(r.addUsers(ctx), r.copy(ctx))
		}
		if err != nil && ctx.Err() == nil {
			r.meter.Noticef("%v; trying again in %v", err, followPause)
		}
	}
	return nil
}

// askAndFinish shows what finishing makes final, and finishes if the operator agrees.
func (r *importRun) askAndFinish(ctx context.Context) error {
	if err := r.Preview(ctx); err != nil {
		return fmt.Errorf("no bucket was finished: %w", err)
	}
	if !r.yes {
		r.updateReport()
		fmt.Fprintln(r.cmd.ErrOrStderr(), r.preview())
		action := "finish " + volume.Count(len(r.Pending()), "bucket") + " for good"
		switch keyless := r.countKeyless(); {
		case r.asIs:
			action += ", without what has not been copied yet"
		case keyless > 0:
			action += ", without " + volume.Count(keyless, "version") + " whose --customer-key is missing"
		case r.report.failedChecks() != nil:
			action += ", although a check differs"
		case r.mayMissHiddenKeys():
			action += ", without the objects that MinIO may hide (see --keys)"
		}
		if command.Consent(r.cmd, false, action) != nil {
			return command.UsageError("no bucket was finished; to %s, answer yes at a terminal, or add --yes", action)
		}
	}
	if !r.yes && !r.asIs { // the source may have changed while the operator thought about the answer
		err := r.withProgress("last look", func() error { return r.Recheck(ctx) })
		if err == nil {
			err = r.addUserChecks(ctx)
		}
		if err != nil {
			return fmt.Errorf("no bucket was finished: %w", err)
		}
	}
	return r.Finish(ctx)
}

// countKeyless counts the versions of unfinished buckets that have not come for lack of their client's key.
func (r *importRun) countKeyless() (n int64) {
	for _, b := range r.Pending() {
		n += b.Count(s3import.CustomerKey)
	}
	return n
}

func (r *importRun) abortAll(ctx context.Context) error {
	for _, b := range r.Pending() {
		r.meter.Noticef("bucket %s has %s (%s)", b.Name, volume.Count(b.Versions, "version"), command.FormatBytes(b.Bytes))
	}
	if err := command.Consent(r.cmd, r.yes, "delete "+volume.Count(len(r.Pending()), "bucket")+" from weedd, with any locked versions"); err != nil {
		return err
	}
	return r.withProgress("deleting", func() error { return r.Abort(ctx) })
}

// withProgress runs work, and shows its progress.
func (r *importRun) withProgress(what string, work func() error) error {
	ctx, stop := context.WithCancel(r.cmd.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()
	r.Progress = new(s3import.Progress)
	watcher.Go(func() {
		for shown, printed := int64(0), time.Now(); pace.Sleep(ctx, time.Second/2); {
			now := r.Progress.Counts()
			r.meter.Add(now.CopiedBytes - shown)
			shown = now.CopiedBytes
			if time.Since(printed) < importLineTime {
				continue
			}
			printed = time.Now()
			if what == "counting" {
				r.meter.Noticef("%s: %s so far (%s)", what, volume.Count(now.Versions, "version"), command.FormatBytes(now.Bytes))
			} else {
				r.meter.Noticef("%s: compared %d, %s", what, now.Versions+now.Markers, describeChanges(now))
			}
		}
	})
	return work()
}

// updateReport gives the report what the import knows by now.
func (r *importRun) updateReport() {
	r.report.Ended, r.report.Buckets = time.Now().UTC().Truncate(time.Second), append([]*s3import.Bucket{}, r.Buckets...)
	r.report.LastPassSeconds, r.report.Notes = 0, nil
	if r.abort || r.asIs {
		return
	}
	if !r.finish && !r.compare {
		r.report.LastPassSeconds = int64(r.LastPass().Seconds())
	}
	r.report.Notes = slices.Concat(r.Notes(), r.userNotes())
}

// nextStep returns advice for the end of the result.
func (r *importRun) nextStep() string {
	isFinished := func(b *s3import.Bucket) bool { return b.State == s3import.Finished }
	if r.finish && !r.asIs && len(r.Pending()) == 0 && slices.ContainsFunc(r.Buckets, isFinished) {
		return r.adviceAfterFinish()
	}
	var spared []string
	for _, b := range r.Pending() {
		if b.Count(s3import.MassRemoval) > 0 {
			spared = append(spared, b.Name)
		}
	}
	if len(spared) > 0 {
		return r.adviceForSpared(spared)
	}
	if r.dryRun && r.report.Room != nil && !r.report.Room.Fits {
		return "\nThis dry run has changed no object, setting or key. " +
			"Add disks, or name fewer buckets after the URL, and repeat it.\n"
	}
	if r.report.LastPassSeconds == 0 {
		return ""
	}
	if n := r.countKeyless(); n > 0 && !r.dryRun {
		return r.adviceForKeyless(n)
	}
	if r.dryRun {
		return fmt.Sprintf("\nThis dry run has changed no object, setting or key. At the end, writers will have to pause for about %v. This copies while they go on:\n  %s\n",
			r.LastPass(), r.commandFor(r.Names, "--follow"))
	}
	return fmt.Sprintf("\nThe buckets take no writes yet. --compare checks them now. Then stop the applications that write to the source, and finish. That will take about %v:\n  %s\n",
		r.LastPass(), r.commandFor(r.Names, "--finish"))
}

func (r *importRun) adviceAfterFinish() string {
	advice := "\nPoint the applications at weedd, and take a backup. Before you remove the old server, " +
		"check that weedd status says healthy, and run this command with --compare in place of --finish.\n"
	if r.mayMissHiddenKeys() {
		advice += "Also search a drive of MinIO as IMPORT.md says under \"Keys that the source does not list\", " +
			"and copy what you find with an S3 client.\n"
	}
	return advice
}

// adviceForSpared names only the first buckets, since a command without names would concern all.
func (r *importRun) adviceForSpared(buckets []string) string {
	const text = `
A plain --finish refuses until you decide. This removes what the source has lost%s:
  %s
Or stop the writers, repeat the import, and keep it with this:
  %s
`
	which := ""
	if len(buckets) > maxNamed {
		which = fmt.Sprintf(", in %d of %d buckets", maxNamed, len(buckets))
		buckets = buckets[:maxNamed]
	}
	remove, keep := r.commandFor(buckets, "--allow-mass-removal"), r.commandFor(buckets, "--finish", "--as-is")
	advice := fmt.Sprintf(text, which, remove, keep)
	if len(buckets) < len(r.Pending()) {
		advice += "That finishes only the buckets that it names. The others still need a plain --finish.\n"
	}
	return advice
}

func (r *importRun) adviceForKeyless(versions int64) string {
	const text = `
The buckets take no writes yet, and lack %s with SSE-C. Repeat this command with their keys in --customer-key BUCKET=FILE. If a key is lost, add the keys of earlier runs, if any, to this:
  %s
That refuses if such a version has replaced a plain one, which weedd would serve in its place. Then delete the object at the source. Or stop the writers, repeat the import, and keep the outdated copy with this:
  %s
`
	return fmt.Sprintf(text, volume.Count(versions, "version"), r.commandFor(r.Names, "--finish"), r.commandFor(r.Names, "--finish", "--as-is"))
}

// commandFor returns this run's command for some buckets, or for none all, with other flags for its step.
func (r *importRun) commandFor(buckets []string, step ...string) string {
	words := slices.Concat([]string{"s3", "import", r.Server.Endpoint}, buckets)
	for _, flag := range []string{"credentials", "ca", "region", "keys"} {
		if r.cmd.Flags().Changed(flag) {
			words = append(words, "--"+flag, r.cmd.Flag(flag).Value.String())
		}
	}
	for _, given := range r.customerKeys {
		words = append(words, "--customer-key", given)
	}
	return r.cluster.CommandLine(r.cmd, slices.Concat(words, r.userWords(), step)...)
}
