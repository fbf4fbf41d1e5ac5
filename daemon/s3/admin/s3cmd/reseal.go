package s3cmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/pace"
	"weedd/volume/bulk"
)

func newResealCommand() *cobra.Command {
	var o common
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "reseal",
		Short: "Encrypt existing objects and secrets with the active key",
		Long: `Encrypt with the active key everything that is unencrypted, or encrypted with another key:
object versions, the parts of unfinished multipart uploads, and secrets. Clients can keep
working. Each version keeps its id, time, ETag and lock. Its new data is read back and
compared before it replaces the old. If the command is interrupted, run it again: it skips
what is done.

The old data stays for the time in s3.garbage_after, so that downloads can finish. If the
disks fill up, it is deleted sooner, and the command waits for that space. A running
backup keeps it in any case. Once "weedd s3 encryption status" no longer counts the old
data, "weedd s3 compact" removes the rest of it from the disks.

Deleted objects in the trash stay as they are, and need their keys until they leave it.
The command says until when; "weedd s3 trash --empty" erases them sooner.

The next backup copies all these objects again. Older backups still need the older keys.

Run this command on a master's host, or on a host listed in access.admin.

Exit codes: 0 if everything but the trash is encrypted with the active key, 1 if something
is not, 2 if no master could answer or the command line is wrong.`,
		Example: `  weedd s3 encryption reseal
  weedd s3 encryption reseal --wait 2h --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r := &resealing{wait: wait, progress: command.NewMeter(cmd.ErrOrStderr(), "resealing")}
			err := o.call(cmd, func(c *admin.Cluster) error {
				if _, err := c.InventoryOf(cmd.Context()); err != nil { // it names the other masters, which may have other keys
					return err
				}
				if err := r.run(cmd.Context(), c.S3()); err != nil || r.result.TrashBytes == 0 {
					return err
				}
				var e s3admin.Encryption
				err := c.Get(cmd.Context(), s3admin.EncryptionPath, nil, &e)
				r.result.TrashUntil = e.TrashUntil
				return err
			})
			if err == nil {
				err = o.print(cmd, r.result, r.result.text())
			}
			if err == nil && r.result.Failed.Any() {
				err = errors.New("some objects or secrets stay as they were; mend what weedd status and weedd s3 check show, and repeat this")
			}
			return err
		},
	}
	o.addFlags(cmd)
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "how long to wait for space on full disks")
	return cmd
}

// resealResult is the output of reseal --json.
type resealResult struct {
	Key      seal.KeyID   `json:"key"`
	Contents int64        `json:"contents"` // versions, or the parts of those that have some
	Bytes    int64        `json:"bytes"`
	Secrets  int          `json:"secrets"`
	Failed   bulk.Missing `json:"failed,omitzero"` // a sentence for each content or secret

	TrashBytes int64     `json:"trash_bytes,omitempty"` // that lack the key
	TrashUntil time.Time `json:"trash_until,omitzero"`
}

func (r resealResult) text() string {
	var b strings.Builder
	for _, failure := range r.Failed.Files {
		fmt.Fprintf(&b, "not encrypted with the active key: %s\n", command.EscapeLine(failure))
	}
	if more := r.Failed.Count - len(r.Failed.Files); more > 0 {
		fmt.Fprintf(&b, "and %d more\n", more)
	}
	fmt.Fprintf(&b, "encrypted with key %s: %d %s (%s), %s\n", r.Key, r.Contents, volume.Agree(int(r.Contents), "object or part", "objects and parts"),
		command.FormatBytes(r.Bytes), volume.Count(r.Secrets, "secret"))
	if r.Contents > 0 {
		b.WriteString("their old bytes are deleted after s3.garbage_after; to remove them from the volumes then: weedd s3 compact\n")
	}
	if !r.TrashUntil.IsZero() {
		fmt.Fprintf(&b, "%s in the trash stay unencrypted, or encrypted with older keys\n%s", command.FormatBytes(r.TrashBytes), adviseOnTrash(r.TrashUntil))
	}
	return b.String()
}

const (
	parallelReseals = 8
	roomPause       = 2 * time.Second // between attempts on full disks
)

// resealing is one run of the command. It keeps nothing for the next, since the metadata says what is left.
type resealing struct {
	wait     time.Duration
	progress *command.Meter
	store    admincall.Client
	hasTrash bool

	waiting    iolock.Mutex // is held by the call that waits for room
	toldOfWait sync.Once

	mu      sync.Mutex // is held while the calls of a page change these
	refused map[metadata.ContentID]bool
	result  resealResult
}

// run makes one pass, and another whenever the key has changed meanwhile, or a version has come back from the trash.
// Otherwise one pass is enough, because the metadata takes no new blob that lacks the key (rule N16).
func (r *resealing) run(ctx context.Context, store admincall.Client) error {
	r.store = store
	defer r.progress.Done()
	var returns int64 // before the last pass
	for {
		answer, err := store.Ask(ctx, metadata.Query{Summary: new(struct{})})
		if err != nil {
			return err
		}
		summary := answer.Summary
		switch {
		case summary.ActiveKey.IsZero():
			return errors.New("encryption is off; turn it on with weedd s3 encryption use")
		case summary.ActiveKey == r.result.Key && summary.Trash.Returns == returns:
			return nil
		}
		returns, r.result.TrashBytes, r.hasTrash = summary.Trash.Returns, 0, summary.Trash.IsUsable()
		r.result.Key, r.result.Failed, r.refused = summary.ActiveKey, bulk.Missing{}, map[metadata.ContentID]bool{}
		if err := r.pass(ctx, summary); err != nil {
			if ctx.Err() != nil {
				err = errors.New("interrupted")
			}
			return fmt.Errorf("resealing has stopped after %s: %w; repeat the command to go on", command.FormatBytes(r.result.Bytes), command.EscapeError(err))
		}
	}
}

// pass goes through the blobs by volume. So whole volumes become garbage, whose compaction needs no room.
func (r *resealing) pass(ctx context.Context, summary *metadata.Summary) error {
	secrets, err := r.store.ResealSecrets(ctx)
	if err != nil {
		return err
	}
	r.result.Secrets += secrets.Sealed
	for _, name := range secrets.Unopened {
		if target, ok := strings.CutPrefix(name, "target "); ok {
			r.result.Failed.Add(fmt.Sprintf("The secret of target %s cannot be opened. If its encryption key is lost, give the secret again: "+
				"weedd s3 target set %[1]s --secret-file FILE for a webhook, or else weedd s3 target set %[1]s --credentials FILE", target))
			continue
		}
		r.result.Failed.Add(fmt.Sprintf("The secret of key %s cannot be opened. If its encryption key is lost, run: weedd s3 key set %[1]s --rotate", name))
	}
	left := summary.StoredBytes() - summary.KeysInUse.Of(summary.ActiveKey).Bytes
	r.progress.Start(left)
	for page, more := new(metadata.BlobRows), left > 0; more; {
		answer, err := r.store.Ask(ctx, metadata.Query{BlobRows: page})
		if err != nil {
			return err
		}
		if answer.Summary.ActiveKey != r.result.Key {
			r.result.Key = seal.KeyID{} // another pass follows, even if the key is changed back
			return nil
		}
		if err := r.resealPage(ctx, answer.BlobRows); err != nil {
			return err
		}
		more = answer.More
		if more {
			page.After = answer.BlobRows[len(answer.BlobRows)-1].Blob.ID
		}
	}
	return nil
}

// resealPage reseals each content that has a blob among rows which lacks the key, unless it is trash or garbage.
func (r *resealing) resealPage(ctx context.Context, rows []metadata.BlobRow) error {
	var contents []metadata.ContentID
	sizes := map[metadata.ContentID]int64{} // of their blobs in this page
	for _, row := range rows {
		switch {
		case row.Blob.Seal.Key == r.result.Key:
		case row.InTrash:
			r.result.TrashBytes += row.Blob.Size
			r.progress.Add(row.Blob.Size)
		case !row.IsReferenced() || r.refused[row.Content]:
			r.progress.Add(row.Blob.Size)
		default:
			if sizes[row.Content] == 0 {
				contents = append(contents, row.Content)
			}
			sizes[row.Content] += row.Blob.Size
		}
	}
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(parallelReseals)
	for _, id := range contents {
		calls.Go(func() error { return r.reseal(ctx, id, sizes[id]) })
	}
	return calls.Wait()
}

// reseal reseals one content, and notes the result. It returns only errors that end the run.
func (r *resealing) reseal(ctx context.Context, id metadata.ContentID, advance int64) error {
	size, err := r.resealWhenThereIsRoom(ctx, id)
	refusal, isRefused := errors.AsType[*s3error.Error](err)
	if err != nil && !isRefused {
		return err
	}
	r.progress.Add(advance)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case isRefused:
		r.refused[id] = true
		r.result.Failed.Add(refusal.Message)
	case size > 0:
		r.result.Contents++
		r.result.Bytes += size
	case r.hasTrash: // it was removed after its page was read
		r.result.TrashBytes += advance
	}
	return nil
}

// resealWhenThereIsRoom repeats a call while the disks are full. Each content that was resealed before has left
// garbage, which the masters then collect early. One call repeats at a time, or each might take the room that another needs.
func (r *resealing) resealWhenThereIsRoom(ctx context.Context, id metadata.ContentID) (size int64, err error) {
	size, err = r.store.Reseal(ctx, id)
	if !errors.Is(err, volume.ErrNoSpace) {
		return size, err
	}
	r.waiting.Lock()
	defer r.waiting.Unlock()
	r.toldOfWait.Do(func() { r.progress.Notice("the disks are full; waiting for the room of old blobs") })
	for began := time.Now(); ; {
		size, err = r.store.Reseal(ctx, id)
		switch {
		case !errors.Is(err, volume.ErrNoSpace):
			return size, err
		case time.Since(began) >= r.wait:
			return 0, fmt.Errorf("the disks have had no room for new blobs for %v, and weedd status says why (%w)", r.wait, err)
		case !pace.Sleep(ctx, roomPause):
			return 0, ctx.Err()
		}
	}
}
