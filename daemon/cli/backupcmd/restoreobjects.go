package backupcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/bulk"
)

var errObjectsIncomplete = command.WithExitCode(exitIncomplete, errors.New("the restore is incomplete: objects or keys are missing, or differ from the backup"))

// checkURLs refuses operands that are not all buckets, prefixes or objects.
func checkURLs(urls []string, toFile bool) error {
	for _, url := range urls {
		if !backup.IsURL(url) {
			return fmt.Errorf("%q does not begin with s3://; restore files and objects with separate commands", url)
		}
		scope, err := backup.ParseURL(url)
		if err != nil {
			return err
		}
		if toFile && !scope.Exact {
			return errors.New("--output needs one object, not a bucket or a prefix; example: weedd restore /mnt/backup s3://photos/cat.jpg -o cat.jpg")
		}
	}
	return nil
}

// selectObjects finds what a URL names. checkURLs has accepted it.
func selectObjects(cmd *cobra.Command, source *restore.Source, url string, opt restoreOptions) (*restore.ObjectSelection, error) {
	scope, _ := backup.ParseURL(url)
	s, err := source.SelectObjects(cmd.Context(), scope)
	switch {
	case err == nil:
		return s, nil
	case errors.Is(err, volume.ErrNotFound) && err != restore.ErrNoMetadata && scope.Prefix != "":
		err = fmt.Errorf("%w; a prefix ends in a slash, and weedd ls %s --backup %s lists the objects", err, backup.URL(scope.Bucket, ""), opt.quotedDir())
	case errors.Is(err, volume.ErrNotFound) && err != restore.ErrNoMetadata:
		err = fmt.Errorf("%w; weedd ls --backup %s lists the buckets", err, opt.quotedDir())
	}
	return nil, command.EscapeError(fmt.Errorf("%s: %w", url, err))
}

// extractObject writes the bytes of the newest version of one object to opt.output.
func extractObject(cmd *cobra.Command, source *restore.Source, url string, opt restoreOptions) error {
	s, err := selectObjects(cmd, source, url, opt)
	if err != nil {
		return err
	}
	defer s.Close()
	var object *backup.Object
	err = s.Read(cmd.Context(), backup.Visitor{Object: func(o *backup.Object) error {
		if object == nil && !o.DeleteMarker {
			object = o
		}
		return nil
	}})
	if object == nil {
		err = cmp.Or(err, errors.New("the backup has only delete markers of it"))
	} else {
		err = writeObject(cmd, s, object, opt)
	}
	if object != nil && volume.IsAny(err, restore.ErrNotInBackup, backup.ErrDamaged) {
		if earlier, found := s.FindWhole(cmd.Context(), object); found {
			err = fmt.Errorf("%w; --at %d has it whole", err, earlier.Number)
		}
	}
	if err != nil {
		return command.EscapeError(fmt.Errorf("%s: %w", url, err))
	}
	linePrinter{cmd.ErrOrStderr()}.linef("%s is from %s", object.URL(), s.Backup)
	printOtherBackups(linePrinter{cmd.ErrOrStderr()}, s.OtherRunsUsed())
	return nil
}

// writeObject writes an object to opt.output. It needs only the encryption keys of that version.
func writeObject(cmd *cobra.Command, s *restore.ObjectSelection, o *backup.Object, opt restoreOptions) error {
	if o.NeedsCustomerKey() {
		return errors.New("it is encrypted with a key of its client (SSE-C); restore it without -o, and download it with that key")
	}
	var needed s3backup.KeySet
	needed.AddBlobs(o.Blobs...)
	if err := opt.readKeys(cmd, s, needed); err != nil {
		return err
	}
	return writeOutput(opt.output, opt.force, cmd.OutOrStdout(), func(w io.Writer) error { return s.WriteObject(cmd.Context(), w, o) })
}

// selectBeforeLosses chooses the backups from which to restore a URL. newest is the selection from
// the newest backup, which lacks any metadata that S3 has lost. So if the last backups before the open
// losses have something of the URL, it closes newest and returns their selections instead. A single
// object and a repair always use newest.
func selectBeforeLosses(cmd *cobra.Command, source *restore.Source, newest *restore.ObjectSelection, url string, opt restoreOptions) ([]*restore.ObjectSelection, error) {
	if opt.repair || newest.Scope.Exact {
		return []*restore.ObjectSelection{newest}, nil
	}
	var selections []*restore.ObjectSelection
	for _, before := range source.BeforeLosses() {
		s, err := selectObjects(cmd, before, url, opt)
		if err == nil {
			selections = append(selections, s)
		} else if !errors.Is(err, volume.ErrNotFound) {
			return nil, err
		}
	}
	if len(selections) == 0 {
		return []*restore.ObjectSelection{newest}, nil
	}
	newest.Close()
	if newest.Backup.Number > selections[len(selections)-1].Backup.Number {
		linePrinter{cmd.ErrOrStderr()}.linef("%s follows a loss of metadata, so an earlier one is used; if the cluster also lacks what was written since: %s",
			newest.Backup, opt.CommandLine(cmd, "restore", opt.dir, url, "--at", fmt.Sprint(newest.Backup.Number)))
	}
	return selections, nil
}

// restoreObjects restores what the URLs name. It changes nothing unless the backup has them all.
func restoreObjects(cmd *cobra.Command, source *restore.Source, urls []string, opt restoreOptions) error {
	var selections []*restore.ObjectSelection
	for _, url := range urls {
		s, err := selectObjects(cmd, source, url, opt)
		if err != nil {
			return err
		}
		chosen, err := selectBeforeLosses(cmd, source, s, url, opt)
		if err != nil {
			return err
		}
		selections = append(selections, chosen...)
	}
	progress := command.NewMeter(cmd.ErrOrStderr(), "restoring")
	c, err := connectAsAdmin(cmd.Context(), &opt.AdminFlags, progress)
	if err != nil {
		return err
	}
	defer c.Close()
	objects := objectsCommand{cmd: cmd, opt: opt, cluster: c, progress: progress}
	for _, s := range selections {
		if err := objects.unlock(s); err != nil {
			return err
		}
	}
	var verdict error
	for _, s := range selections {
		if !opt.json {
			linePrinter{cmd.OutOrStdout()}.linef("%s from %s", s.Scope, s.Backup)
		}
		report, err := objects.restore(s, nil)
		if err == nil && opt.json {
			err = json.NewEncoder(cmd.OutOrStdout()).Encode(struct {
				DryRun bool `json:"dry_run,omitempty"`
				restore.ObjectReport
			}{opt.dryRun, report})
		}
		if err != nil {
			return err
		}
		if !report.IsComplete() {
			verdict = errObjectsIncomplete
		}
	}
	return verdict
}

// objectsCommand restores objects into a cluster, and prints the result unless it is to be JSON.
type objectsCommand struct {
	cmd      *cobra.Command
	opt      restoreOptions
	cluster  *admin.Cluster
	progress *command.Meter
	planned  int64 // see restore.ObjectOptions
}

func (c objectsCommand) advise(words ...string) string {
	return c.opt.CommandLine(c.cmd, words...)
}

func (c objectsCommand) printer() linePrinter {
	if c.opt.json {
		return linePrinter{io.Discard}
	}
	return linePrinter{c.cmd.OutOrStdout()}
}

// adviseS3Alone prints the command that restores only S3. That works even if volumes are refused,
// because objects are written as new blobs.
func (c objectsCommand) adviseS3Alone(source *restore.Source) {
	if s, err := source.AllObjects(); s != nil && err == nil {
		c.printer().linef("to restore S3 alone: %s", c.advise("restore", c.opt.dir, "s3://", "--at", fmt.Sprint(s.Backup.Number)))
	}
}

// selectAll returns all of S3, ready to be restored. It returns nil if the run has no metadata, or if only some
// collections are asked for.
func (c objectsCommand) selectAll(source *restore.Source) (*restore.ObjectSelection, error) {
	if len(c.opt.collections) > 0 {
		return nil, nil
	}
	s, err := source.AllObjects()
	if s == nil || err != nil {
		return nil, err
	}
	return s, c.unlock(s)
}

// restoreAll restores what selectAll has returned, after the volumes of the same run. It returns nil if that is nothing.
func (c objectsCommand) restoreAll(source *restore.Source, s *restore.ObjectSelection, replication *volume.Placement) (*restore.ObjectReport, error) {
	if earlier, ok := source.EarlierMetadata(); ok {
		c.printer().linef("%s has S3; to restore it: %s", earlier, c.advise("restore", c.opt.dir, "s3://", "--at", fmt.Sprint(earlier.Number)))
	}
	if s == nil {
		return nil, nil
	}
	report, err := c.restore(s, replication)
	if !errors.Is(err, restore.ErrNoS3) {
		return &report, err
	}
	if keys := s.Metadata().Keys; s.Buckets+keys > 0 {
		report.Problems = []string{fmt.Sprintf("not restored: %s in %s, and %s; %v. Then run: %s", volume.Count(s.Objects, "object"), volume.Count(s.Buckets, "bucket"),
			volume.Count(keys, "key"), err, c.advise("restore", c.opt.dir, "s3://", "--at", fmt.Sprint(s.Backup.Number)))}
		c.printer().linef("%s", report.Problems[0])
	}
	return &report, nil
}

// restore restores a selection, and closes it.
func (c objectsCommand) restore(s *restore.ObjectSelection, replication *volume.Placement) (restore.ObjectReport, error) {
	defer s.Close()
	report, err := restore.Objects(c.cmd.Context(), c.cluster, c.cluster.S3(), s, restore.ObjectOptions{
		Replication: replication, Overwrite: c.opt.overwrite, Keys: c.opt.keys, ReplaceKeys: c.opt.replaceKeys,
		ReplacePolicies: c.opt.replacePolicies, ReplaceGroups: c.opt.replaceGroups,
		NoLifecycle: c.opt.noLifecycle, Private: c.opt.private, Repair: c.opt.repair,
		ListLost: c.listLost, DryRun: c.opt.dryRun, Planned: c.planned, Progress: c.progress,
	})
	c.progress.Done()
	switch {
	case err == nil:
		c.print(report)
	case !volume.IsAny(err, restore.ErrNoS3, restore.ErrNoSuchName) && !c.opt.dryRun:
		err = fmt.Errorf("the restore is not finished: %w; repeat the command to go on", command.EscapeError(err))
	}
	return report, err
}

// listLost returns the blobs that weedd s3 check lists as missing.
func (c objectsCommand) listLost(ctx context.Context) (lost []collector.Missing, err error) {
	for at := (&collector.Cursor{Phase: collector.CheckingMetadata}); at != nil && at.Phase == collector.CheckingMetadata; {
		var step collector.Step
		if err := c.cluster.Post(ctx, s3admin.CheckPath, at, &step); err != nil {
			return nil, err
		}
		lost, at = append(lost, step.Missing...), step.Next
	}
	return lost, nil
}

func (c objectsCommand) print(r restore.ObjectReport) {
	p := c.printer()
	again := func(flags ...string) string {
		return c.advise(append([]string{"restore", c.opt.dir, r.URL, "--at", fmt.Sprint(r.Backup.Number)}, flags...)...)
	}
	c.printCounts(r)
	printReplications(p, r.Replications, c.advise)
	if r.Newer.Any() {
		p.linef("changed since the backup, and left alone: %s", listObjects(r.Newer))
	}
	if r.OtherAttributes.Any() {
		p.linef("with other tags, another ACL or a weaker lock than in the backup, and left alone: %s", listObjects(r.OtherAttributes))
	}
	if r.Newer.Any() || r.OtherAttributes.Any() {
		p.linef("  to replace them, and all else that differs from the backup by then: %s", again("--overwrite"))
	}
	if len(r.OtherSettings) > 0 {
		p.linef("buckets whose settings differ from the backup's, and stay: %s", nameSome(r.OtherSettings, len(r.OtherSettings)))
		p.linef("  to replace those of one, and also its objects that have changed: %s",
			c.advise("restore", c.opt.dir, "s3://"+r.OtherSettings[0], "--at", fmt.Sprint(r.Backup.Number), "--overwrite"))
	}
	printKeys(p, r, again)
	if len(r.TargetsLeftOut) > 0 {
		p.linef("targets that were left out, with their notification rules: %s", nameSome(r.TargetsLeftOut, len(r.TargetsLeftOut)))
		p.linef("  to restore them, paused, and all keys that the cluster lacks: %s", again("--keys"))
	}
	if len(r.PausedTargets) > 0 {
		p.linef("paused targets: %s", nameSome(r.PausedTargets, len(r.PausedTargets)))
		p.linef("  to resume one, even if a mirror then loses objects that are newer than the backup: weedd s3 target resume NAME")
	}
	if len(r.Public) > 0 && c.opt.dryRun {
		p.linef("warning: these buckets would be public, even if you had closed them since the backup: %s", nameSome(r.Public, len(r.Public)))
		p.linef("  to keep them closed, add --private")
	}
	if len(r.Expiring) > 0 {
		p.linef("warning: lifecycle rules delete restored objects that are old enough, within minutes, in: %s", nameSome(r.Expiring, len(r.Expiring)))
		p.linef("  if a bucket's rules expire only old versions, its current objects stay, and you need not act")
		p.linef("  to keep them, delete the bucket's rules if it has them, and run: %s", again("--no-lifecycle"))
	}
	if r.Uploads > 0 {
		p.linef("not in the backup: %s; clients must begin again", volume.Count(r.Uploads, "open multipart upload"))
	}
	for _, failure := range r.Failed.Files[:min(len(r.Failed.Files), maxListed)] {
		p.linef("not restored: %s", failure)
	}
	if more := r.Failed.Count - maxListed; more > 0 {
		p.linef("and %s; --json names the first %d", volume.Count(more, "more object"), bulk.MaxMissing)
	}
	if r.Earlier.Number != 0 {
		p.linef("%s has bytes that this one lacks: %s", r.Earlier, c.advise("restore", c.opt.dir, r.URL, "--at", fmt.Sprint(r.Earlier.Number)))
	}
	for _, problem := range r.Problems {
		p.linef("%s", problem)
	}
}

func (c objectsCommand) printCounts(r restore.ObjectReport) {
	p, restored, repaired := c.printer(), "restored", "repaired"
	if c.opt.dryRun {
		restored, repaired = "would restore", "would repair"
	}
	if !c.opt.repair {
		p.linef("%s %s, %s; %s; %s", restored, countObjects(r.Objects, r.Versions), command.FormatBytes(r.Bytes), volume.Count(r.Buckets, "bucket"), volume.Count(r.Keys, "key"))
	}
	if c.opt.repair || r.Repaired > 0 {
		p.linef("%s %s that had lost bytes", repaired, volume.Count(r.Repaired, "object"))
	}
	printOtherBackups(p, r.OtherBackups)
	if r.Unchanged+r.UnchangedVersions > 0 {
		p.linef("in the cluster already: %s", countObjects(r.Unchanged, r.UnchangedVersions))
	}
	if c.opt.repair {
		p.linef("objects that are newer than the backup were not read; to find those that have lost bytes: %s", c.advise("s3", "check"))
	}
}

// printKeys names the keys that are not as in the backup. again returns the command with more flags.
func printKeys(p linePrinter, r restore.ObjectReport, again func(flags ...string) string) {
	for _, warning := range r.Warnings {
		p.linef("warning: %s", warning)
	}
	if len(r.Withdrawn) > 0 {
		p.linef("declared in the configuration, but removed before the backup, and so removed here too: %s", nameSome(r.Withdrawn, len(r.Withdrawn)))
	}
	if len(r.KeysLeftOut) > 0 {
		p.linef("keys that were left out, with their rights: %s", nameSome(r.KeysLeftOut, len(r.KeysLeftOut)))
		p.linef("  to restore all keys that the cluster lacks, even revoked ones: %s", again("--keys"))
	}
	if len(r.RotatedKeys) > 0 {
		p.linef("keys that have another secret than in the backup, and keep it: %s", nameSome(r.RotatedKeys, len(r.RotatedKeys)))
		p.linef("  to give one the backup's secret, even if that has leaked: %s", again("--replace-key", "NAME"))
	}
	if len(r.ChangedKeys) > 0 {
		p.linef("keys that have another state, other rights or other access keys than in the backup, and keep them: %s", nameSome(r.ChangedKeys, len(r.ChangedKeys)))
		p.linef("  to make one as in the backup, even with what you have revoked: %s", again("--replace-key", "NAME"))
	}
	if len(r.UnknownKeys) > 0 {
		p.linef("warning: keys that the backup lacks stay, and their rights, policies and groups apply also to what was restored: %s", nameSome(r.UnknownKeys, len(r.UnknownKeys)))
		p.linef("  if a script has added one that you had removed: weedd s3 key remove NAME")
	}
	if len(r.OtherKeys) > 0 {
		p.linef("keys that were not restored, because the cluster has other keys of their names: %s", nameSome(r.OtherKeys, len(r.OtherKeys)))
	}
	if len(r.WithoutRights) > 0 {
		p.linef("  buckets that do not give the cluster's keys the ownership, grants or policy of the backup's: %s", nameSome(r.WithoutRights, len(r.WithoutRights)))
	}
	if len(r.OtherRights) == 0 {
		return
	}
	var flags []string
	for _, what := range r.OtherRights {
		kind, name, _ := strings.Cut(what, " ")
		flags = append(flags, "--replace-"+kind, name)
	}
	p.linef("warning: with other rights or secrets than in the backup: %s", strings.Join(r.OtherRights, ", "))
	p.linef("  to restore them with their rights, even revoked ones, and keys with the backup's secrets: %s", again(flags...))
	p.linef("  if one of the backup's secrets has leaked, replace it right after that, by weedd s3 key set NAME --rotate or by the playbook site.yml")
}

func printOtherBackups(p linePrinter, numbers []uint64) {
	if len(numbers) > 0 {
		p.linef("bytes that this backup lacks are from %s %s", volume.Agree(len(numbers), "backup", "backups"), strings.Trim(fmt.Sprint(numbers), "[]"))
	}
}

// countObjects counts current objects, and the other versions if there are any.
func countObjects(objects, versions int64) string {
	switch versions {
	case 0:
		return volume.Count(objects, "object")
	case 1:
		return volume.Count(objects, "object") + " and 1 old version or delete marker"
	}
	return volume.Count(objects, "object") + " and " + volume.Count(versions, "old version") + " or delete markers"
}

// listObjects counts objects, and names the first.
func listObjects(m bulk.Missing) string {
	quoted := make([]string, min(len(m.Files), maxListed))
	for i := range quoted {
		quoted[i] = volume.ShellQuote(m.Files[i])
	}
	return fmt.Sprintf("%s (%s)", volume.Count(m.Count, "object"), nameSome(quoted, m.Count))
}
