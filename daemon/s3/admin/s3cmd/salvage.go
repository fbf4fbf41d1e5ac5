package s3cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/daemon/backup/salvage"
	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// salvageCaveats is in the help, and is printed before each salvage.
const salvageCaveats = `Deleted, replaced, refused and unfinished uploads may be among these objects.
So may those of a trash whose metadata is lost, even if it was emptied a short time before.
An object that was uploaded in parts may be short: nothing shows how many parts it had.
A version counts as uploaded when this store last wrote it. So after a restore, an import or a
reseal, an old one may pass for the latest: compare the copies of a name before you drop any.
Locks, tags, user metadata, version ids and empty objects do not return, nor do keys
and the settings of buckets.`

// parallelCopies objects are copied at a time.
const parallelCopies = 8

type salvageOptions struct {
	common
	bucket, dir                           string
	from                                  []string
	dryRun, skipMissingKeys, skipRestored bool
}

func newSalvageCommand() *cobra.Command {
	var o salvageOptions
	cmd := &cobra.Command{
		Use:   "salvage",
		Short: "Copy objects whose metadata is lost, or repair those whose data was cut off",
		Long: `Find the objects whose data is still on the disks but whose metadata is lost, as can
happen after "weedd takeover" or "weedd recover". Copy them into a new private bucket or a
directory. If a backup has them, restore that first, because it also brings back their
metadata.

` + salvageCaveats + `

The latest upload of each object is saved as BUCKET/KEY. Earlier uploads get the suffix
.salvaged-ID, and so do objects whose name is taken or invalid at the destination. An
object that lacks some of its data gets the suffix .incomplete-ID. The command deletes and
overwrites nothing. If it is interrupted, run it again. If more disks have come back since
a salvage, choose a new destination, or an earlier upload may keep the name of the latest.

For encrypted objects, the master must have their encryption keys. They are encrypted
again in a bucket, but written unencrypted into a directory. Objects with a client's key
(SSE-C) can go only into a bucket. If a part of one has a gap, its copy ends there.

With --from, the command instead repairs objects that have their metadata but lack data. It
takes that from the directory cut or aside of a disk, or from the volumes of a disk that was
replaced or removed. "weedd status" names them.

Run this command on a master's host, or on a host listed in access.admin.

Exit codes: 0 if everything was copied, 1 if something could not be read or written, 2 if
no master could answer or the command line is wrong.`,
		Example: `  weedd s3 salvage --dry-run
  weedd s3 salvage --bucket salvaged --skip-restored
  weedd s3 salvage --dir /mnt/usb/salvaged
  weedd s3 salvage --from /srv/data/weedd/cut`,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	cmd.Flags().StringVar(&o.bucket, "bucket", "", "copy into a new bucket of this `name`; at first no key has a right on it")
	cmd.Flags().StringVar(&o.dir, "dir", "", "copy into this `directory`")
	cmd.Flags().StringArrayVar(&o.from, "from", nil, "repair objects that lack data from the volume files in this `directory`; may be repeated")
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "list the objects, and copy nothing")
	cmd.Flags().BoolVar(&o.skipMissingKeys, "skip-missing-keys", false, "skip objects whose encryption key the master lacks")
	cmd.Flags().BoolVar(&o.skipRestored, "skip-restored", false, "do not copy objects that their bucket has again, with the same bytes; --dry-run still lists them")
	return cmd
}

// salvageResult is the output of salvage --json.
type salvageResult struct {
	Objects  []salvagedObject `json:"objects"`
	Problems []string         `json:"problems"` // what could not be searched, and the bytes that copies leave out
}

// count returns how many objects have failed for a cause.
func (r salvageResult) count(cause error) (n int) {
	for _, s := range r.Objects {
		if errors.Is(s.failure, cause) {
			n++
		}
	}
	return n
}

type salvagedObject struct {
	*salvage.Object
	State salvageState `json:"state"`
	To    string       `json:"to,omitempty"` // its name in the bucket or the directory
	Error string       `json:"error,omitempty"`

	failure error
}

type salvageState string

const (
	salvageFound   salvageState = "found"
	salvageCopied  salvageState = "copied"
	salvagePresent salvageState = "present"
	salvageFailed  salvageState = "failed"
)

func (o *salvageOptions) run(cmd *cobra.Command) error {
	if len(o.from) > 0 {
		return o.runFrom(cmd)
	}
	if o.bucket != "" && o.dir != "" || o.bucket+o.dir == "" && !o.dryRun {
		return command.UsageError("say where the objects go, with either --bucket or --dir; or list them with --dry-run")
	}
	var result salvageResult
	err := o.call(cmd, func(c *admin.Cluster) (err error) {
		result, err = o.find(cmd, c)
		if err != nil || len(result.Objects) == 0 {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), salvageCaveats)
		if !o.dryRun {
			return o.copyAll(cmd, c, result.Objects)
		}
		for _, object := range result.Objects {
			o.printObject(cmd, object)
		}
		return nil
	})
	if err != nil {
		return err
	}
	summary, failures := o.summarize(result)
	if err := o.print(cmd, result, summary); err != nil || failures == 0 {
		return err
	}
	if failures == result.count(salvage.ErrCustomerKey) {
		return command.WithExitCode(command.ExitProblems, errors.New("the objects with a client's key (SSE-C) were left out; run this again with --bucket before you delete anything"))
	}
	return command.WithExitCode(command.ExitProblems, errors.New("not all that is stored could be read; an object that is damaged in every copy needs a backup; "+
		"if weedd status shows a fault of a node, disk or volume, mend it, and run this again before you delete anything"))
}

func (o *salvageOptions) find(cmd *cobra.Command, c *admin.Cluster) (result salvageResult, err error) {
	ctx := cmd.Context()
	view, err := c.Summary(ctx, cluster.ViewQuery{}) // first, so that the inventory has any volume that comes within reach meanwhile
	if err != nil {
		return result, err
	}
	if o.skipRestored && mayLackBytes(view.S3) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Some objects of the store lack data, so the restored ones are copied too.")
		o.skipRestored = false
	}
	source := salvage.Source{Lists: c.Lists, Metadata: c.S3(), OutOfReach: view.OutOfReach}
	source.Inventory, err = c.Inventory(ctx)
	switch {
	case err != nil || o.bucket == "":
	case source.Inventory.Store == "":
		err = errors.New("S3 is not open, so no bucket can be made; see weedd status, or copy into a directory with --dir")
	default:
		err = salvage.CheckBucket(ctx, c.S3(), o.bucket)
	}
	if err != nil {
		return result, err
	}
	progress := command.NewProgress(cmd.ErrOrStderr(), "searching volumes", int64(len(source.Volumes())), false)
	defer progress.Done()
	found, err := source.Find(ctx, func() { progress.Add(1) })
	if err == nil && !o.dryRun {
		err = o.checkKeys(ctx, c.S3(), found.Objects)
	}
	result = salvageResult{make([]salvagedObject, len(found.Objects)), append([]string{}, found.Problems...)}
	for i := range found.Objects {
		result.Objects[i] = salvagedObject{Object: &found.Objects[i], State: salvageFound}
	}
	return result, err
}

// mayLackBytes reports whether an object that is listed with the right ETag may be unreadable.
func mayLackBytes(s3 *cluster.ViewS3) bool {
	lost := s3.LostBlobs()
	return lost != nil && lost.Blobs+lost.Accepted > 0
}

// checkKeys refuses to begin if an encryption key is missing, or if a bucket would store unencrypted what was encrypted.
func (o *salvageOptions) checkKeys(ctx context.Context, store admincall.Client, objects []salvage.Object) error {
	present, missing, err := salvage.CheckKeys(ctx, store, objects)
	if len(missing) > 0 && !o.skipMissingKeys {
		return fmt.Errorf("nothing was copied: the master lacks the %s %s; add what is missing to the file of s3.encryption_key, or leave out what needs a missing key with --skip-missing-keys",
			volume.Agree(len(missing), "encryption key", "encryption keys"), strings.Join(seal.Texts(missing), ", "))
	}
	if err != nil || len(present) == 0 || o.bucket == "" {
		return err
	}
	answer, err := store.Ask(ctx, metadata.Query{Summary: new(struct{})})
	if err == nil && answer.Summary.ActiveKey.IsZero() {
		return errors.New("nothing was copied: the objects are encrypted, and this cluster has no encryption; run weedd s3 encryption use first")
	}
	return err
}

func (o *salvageOptions) openTarget(ctx context.Context, c *admin.Cluster) (salvage.Target, error) {
	if o.bucket != "" {
		return salvage.OpenBucket(ctx, c.S3(), o.bucket)
	}
	return salvage.OpenDirectory(c.S3(), o.dir)
}

// copyAll notes in each object what has become of it. It goes on after one that cannot be read.
func (o *salvageOptions) copyAll(cmd *cobra.Command, c *admin.Cluster, objects []salvagedObject) error {
	target, err := o.openTarget(cmd.Context(), c)
	if err != nil {
		return err
	}
	progress := command.NewProgress(cmd.ErrOrStderr(), "copying", sizeOfAll(objects), true)
	defer progress.Done()
	var printing sync.Mutex
	copies, ctx := errgroup.WithContext(cmd.Context())
	copies.SetLimit(parallelCopies)
	for i := 0; i < len(objects) && ctx.Err() == nil; i++ {
		copies.Go(func() error {
			if o.skipRestored && objects[i].IsRestored(ctx, c.S3()) {
				objects[i].State = salvagePresent
				progress.Add(objects[i].Size)
				return nil
			}
			if err := objects[i].copyTo(ctx, target, progress); err != nil {
				return err
			}
			printing.Lock()
			defer printing.Unlock()
			progress.WithoutBar(func() { o.printObject(cmd, objects[i]) })
			return nil
		})
	}
	return errors.Join(cmp.Or(copies.Wait(), cmd.Context().Err()), target.Close())
}

func (s *salvagedObject) copyTo(ctx context.Context, target salvage.Target, progress *command.Progress) error {
	left := s.Size
	name, wasThere, err := salvage.Copy(ctx, target, s.Object, func(n int64) {
		left -= n
		progress.Add(n)
	})
	progress.Add(left)
	switch {
	case volume.IsAny(err, admincall.ErrUnreadable, salvage.ErrCustomerKey):
		s.State, s.Error, s.failure = salvageFailed, err.Error(), err
	case errors.Is(err, volume.ErrNoSpace):
		return fmt.Errorf("copy %s: %w; make room and repeat this, or copy to another disk with --dir", command.EscapeLine(s.Name()), err)
	case err != nil:
		return fmt.Errorf("copy %s: %w", command.EscapeLine(s.Name()), err)
	case wasThere:
		s.State, s.To = salvagePresent, name
	default:
		s.State, s.To = salvageCopied, name
	}
	return nil
}

func (o *salvageOptions) printObject(cmd *cobra.Command, s salvagedObject) {
	if o.json {
		return
	}
	line := fmt.Sprintf("%s: %s (%s, %s", s.State, s.Name(), command.FormatBytes(s.Size), s.Modified.Format(time.RFC3339))
	if s.Parts > 0 {
		line += ", " + volume.Count(s.Parts, "part")
	}
	if s.Incomplete {
		line += ", incomplete"
	}
	if s.Older {
		line += ", an earlier upload"
	}
	line += ")"
	if s.Error != "" {
		line += ": " + s.Error
	} else if s.To != "" && s.To != s.Name() {
		line += " as " + s.To
	}
	fmt.Fprintln(cmd.OutOrStdout(), command.EscapeLine(line))
}

func sizeOfAll(objects []salvagedObject) (size int64) {
	for _, s := range objects {
		size += s.Size
	}
	return size
}

// summarize returns the last lines of the output, and how many things could not be read.
func (o *salvageOptions) summarize(r salvageResult) (summary string, failures int) {
	var b strings.Builder
	for _, p := range r.Problems {
		fmt.Fprintf(&b, "skipped: %s\n", command.EscapeLine(p))
	}
	states, incomplete, renamed := map[salvageState]int{}, 0, 0
	for _, s := range r.Objects {
		states[s.State]++
		if s.Incomplete {
			incomplete++
		} else if !s.Older && s.To != "" && s.To != s.Name() {
			renamed++
		}
	}
	fmt.Fprintf(&b, "%s without metadata (%s), %d of them incomplete\n", volume.Count(len(r.Objects), "object"), command.FormatBytes(sizeOfAll(r.Objects)), incomplete)
	if !o.dryRun && len(r.Objects) > 0 {
		fmt.Fprintf(&b, "%d copied, %d present already, %d failed\n", states[salvageCopied], states[salvagePresent], states[salvageFailed])
		if renamed > 0 {
			fmt.Fprintf(&b, "The latest upload of %s has a suffix, because its name was taken or invalid. "+
				"An earlier salvage may have put an older upload under that name; if so, salvage into a new place.\n", volume.Count(renamed, "object"))
		}
		if o.bucket != "" {
			fmt.Fprintf(&b, "To let a key read them: weedd s3 key set KEY --read %s\n", o.bucket)
		}
	}
	return b.String(), len(r.Problems) + states[salvageFailed]
}
