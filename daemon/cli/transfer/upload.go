package transfer

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"weedd/daemon/cli/command"
	"weedd/daemon/cli/filelist"
	"weedd/daemon/client"
	"weedd/volume"
)

type uploadOptions struct {
	masters  []string
	spec     client.Spec
	jobs     int
	manifest string
	anyName  bool // if the manifest exists, another name may be used
	force    bool
	json     bool
}

const defaultManifest = "weedd-manifest.jsonl"

func newUploadCommand() *cobra.Command {
	var opt uploadOptions
	cmd := &cobra.Command{
		Use:   "upload PATH...",
		Short: "Store files and directories, and write a manifest",
		Long: `Store the given files, and all files below the given directories.

The result is a manifest for "weedd download": one line of JSON per stored file, with
path, fid, size and sha256, sorted by path. Paths use slashes, and are relative to the
parent of each argument: "weedd upload /srv/pics" records pics/a.jpg, whatever the
current directory is. Two arguments with the same base name are therefore refused.

Symbolic links and special files are skipped with a note, except links that are given
as arguments. If a file cannot be stored, it is reported, the upload continues, and the
exit code is 1. The upload stops when 20 files in a row fail for a reason that is not
theirs: the cluster is full or unavailable, or refuses this client or its options.

The manifest is created before the first file is sent, and gains a line for each stored
file. Until the upload is complete, its first line marks it as unfinished. To resume an
upload that ended early for any reason, run the same command again: it stores the files
that are missing or have changed.

An existing manifest is replaced only with --force. Without --manifest, the upload picks
an unused name instead.`,
		Example: `  weedd upload photo.jpg
  weedd upload --master 192.168.100.117:9333,192.168.100.172:9333 --replication 001 /srv/pics
  weedd upload --collection logs --ttl 30d --jobs 32 --manifest logs.jsonl /var/log/app
  weedd upload --manifest - src docs > manifest.jsonl
  weedd upload /srv/pics      # run it again to resume after Ctrl-C or a crash`,
		RunE: func(cmd *cobra.Command, args []string) error {
			opt.anyName = !cmd.Flags().Changed("manifest")
			command.WarnOfBucket(cmd, opt.masters, opt.spec.Collection)
			return upload(cmd.Context(), opt, args, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	command.AddMasterFlag(cmd, &opt.masters)
	command.AddSpecFlags(cmd, &opt.spec)
	f := cmd.Flags()
	f.IntVarP(&opt.jobs, "jobs", "j", 16, "number of files to upload in parallel")
	f.StringVar(&opt.manifest, "manifest", defaultManifest, "file to write the manifest to, or - for standard output")
	f.BoolVar(&opt.force, "force", false, "replace an existing manifest")
	f.BoolVar(&opt.json, "json", false, "print a summary as JSON")
	return cmd
}

// fileProblem is a file that failed or was skipped, with the reason.
type fileProblem struct {
	Path  string `json:"path"`
	Error string `json:"error"`
}

// uploadReport is the summary in JSON.
type uploadReport struct {
	Files    int           `json:"files"`
	Bytes    int64         `json:"bytes"`
	Present  int           `json:"present"` // stored by an earlier run, and unchanged since
	Seconds  float64       `json:"seconds"`
	Retried  int           `json:"retried"` // files that needed more than one attempt
	Failed   []fileProblem `json:"failed"`
	Skipped  []fileProblem `json:"skipped"`
	Manifest string        `json:"manifest"` // "" if nothing was stored
}

// uploader is one run of upload.
type uploader struct {
	opt      uploadOptions
	client   *client.Client
	progress *command.Progress
	draft    *draft
	spill    io.Writer // gets the manifest lines that cannot be written to the draft

	mu         sync.Mutex
	entries    map[string]filelist.Entry // by path
	unrecorded []filelist.Entry          // entries missing in the draft
	report     uploadReport
}

func upload(ctx context.Context, opt uploadOptions, args []string, stdout, stderr io.Writer) (err error) {
	if err := opt.check(args); err != nil {
		return err
	}
	began := time.Now()
	u := &uploader{opt: opt, progress: command.Lines(stderr), spill: stdout, entries: map[string]filelist.Entry{}}
	if opt.json || opt.manifest == "-" {
		u.spill = stderr
	}
	u.report = uploadReport{Failed: []fileProblem{}, Skipped: []fileProblem{}}
	u.client, err = command.NewClient(ctx, client.Options{Masters: opt.masters, Notice: func(line string) { u.progress.Line(line) }})
	if err != nil {
		return err
	}
	defer u.client.Close()
	if err := u.client.Await(ctx); err != nil {
		return err
	}
	if err := u.openDraft(ctx, args); err != nil {
		return err
	}
	files := u.scan(args)
	u.reportMissing(files)
	var total int64
	for _, f := range files {
		total += f.size
	}
	u.progress = command.NewProgress(stderr, "uploading", total, true)
	stopped := forEachFile(ctx, opt.jobs, "stored", files, u.uploadFile, func(f sourceFile, err error) { u.recordFailure(f.file, err) })
	u.progress.Done()
	u.report.Seconds = time.Since(began).Seconds()
	return u.finish(stopped, stdout, stderr)
}

func (o uploadOptions) check(args []string) error {
	if o.jobs < 1 {
		return fmt.Errorf("--jobs %d: must be at least 1", o.jobs)
	}
	if o.json && o.manifest == "-" {
		return errors.New("--json and --manifest - cannot both write to standard output")
	}
	if _, err := os.Lstat(o.manifest); err == nil && !o.force && !o.anyName && o.manifest != "-" && readMark(o.manifest) == (filelist.DraftMark{}) {
		return &manifestExistsError{name: o.manifest}
	}
	names := map[string]string{}
	for _, a := range args {
		name, err := baseName(a)
		if err != nil {
			return err
		}
		if other, again := names[name]; again {
			return fmt.Errorf("%s and %s would both be %s in the manifest; upload them separately", other, a, name)
		}
		names[name] = a
	}
	return nil
}

// openDraft opens the draft. There is one even if the manifest goes to standard output, so
// that a repeated command can continue. It may be missing if no file can be created.
func (u *uploader) openDraft(ctx context.Context, args []string) error {
	mark, err := markUpload(args, u.opt.spec)
	if err != nil {
		return err
	}
	here := func(entries []filelist.Entry) bool { return u.areInThisCluster(ctx, entries) }
	name, others := u.opt.manifest, u.opt.anyName || u.opt.force
	if name == "-" {
		name, others = defaultManifest, true
	}
	u.draft, err = openDraft(name, others, mark, here)
	var taken *manifestExistsError
	switch {
	case errors.Is(err, errDraftBusy), errors.As(err, &taken):
		return err
	case err != nil && u.opt.manifest == "-":
		u.draft = &draft{run: mark.Run}
		u.progress.Linef("cannot save progress here, so this upload cannot be resumed: %v", err)
	case err != nil:
		return fmt.Errorf("cannot write the manifest, so nothing was uploaded: %w; use --manifest to write it elsewhere", err)
	}
	maps.Copy(u.entries, u.draft.stored)
	if n := len(u.entries); n > 0 {
		u.progress.Linef("resuming %s, which already lists %s", u.draft.name, volume.Count(n, "file"))
	}
	return nil
}

// areInThisCluster reports whether an earlier run has stored its entries in this cluster. It tries
// a few of them, and reports false only if the cluster says of each that it does not exist.
func (u *uploader) areInThisCluster(ctx context.Context, entries []filelist.Entry) bool {
	for i := 0; i < len(entries); i += max(1, len(entries)/3) {
		ctx, stop := context.WithTimeout(ctx, 3*time.Second)
		err := u.client.Get(ctx, entries[i].ID(), func(client.Object) error { return nil })
		sure := ctx.Err() == nil
		stop()
		if !sure || !errors.Is(err, volume.ErrNotFound) {
			return true
		}
	}
	return len(entries) == 0
}

// reportMissing reports files that are in the manifest but no longer on disk.
func (u *uploader) reportMissing(files []sourceFile) {
	gone := maps.Clone(u.entries)
	for _, f := range files {
		delete(gone, f.path)
	}
	if n := len(gone); n > 0 {
		u.progress.Linef("%s from an earlier run, such as %s, can no longer be found; the manifest still lists them", volume.Count(n, "file"), slices.Min(slices.Collect(maps.Keys(gone))))
	}
}

func (u *uploader) recordFailure(file string, err error) {
	u.progress.Linef("failed: %s: %v", file, err)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.report.Failed = append(u.report.Failed, fileProblem{file, err.Error()})
}

func (u *uploader) skip(file, why string) {
	u.progress.Linef("skipped: %s: %s", file, why)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.report.Skipped = append(u.report.Skipped, fileProblem{file, why})
}

// uploadFile uploads a file, unless an earlier run has.
func (u *uploader) uploadFile(ctx context.Context, f sourceFile) error {
	src := client.File(f.file)
	src.Open = withProgress(src.Open, u.progress)
	old, again := u.draft.stored[f.path]
	if again {
		if same, err := matchesEntry(ctx, old, src); err != nil || same {
			u.mu.Lock()
			defer u.mu.Unlock()
			if err == nil {
				u.report.Present++
			}
			return err
		}
	}
	state := fileState(f.file)
	src.Key = u.draft.idempotencyKey(f.path, state, old.FID)
	st, err := u.client.Submit(ctx, u.opt.spec, src)
	if err == nil && (st.Attempts > 1 || u.draft.stored != nil) && fileState(f.file) != state {
		src.Key = "" // the previous answer may be about an older version of the file
		st, err = u.client.Submit(ctx, u.opt.spec, src)
	}
	if err != nil {
		return err
	}
	if again {
		u.progress.Linef("changed since it was stored: %s; the old version is still stored as %s", f.file, old.FID)
	}
	u.recordStored(filelist.Entry{Path: f.path, FID: st.ID.String(), Size: st.Size, SHA256: hex.EncodeToString(st.SHA256[:])}, st.Attempts > 1)
	return nil
}

// fileState returns a text that changes whenever the file does.
func fileState(path string) string {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return fmt.Sprint(st.Dev, st.Ino, st.Size, st.Ctim.Nano(), err)
}

// recordStored records a stored file immediately, before anything else can fail.
func (u *uploader) recordStored(e filelist.Entry, retried bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.entries[e.Path] = e
	u.report.Files++
	u.report.Bytes += e.Size
	if retried {
		u.report.Retried++
	}
	err := u.draft.append(e)
	if err == nil {
		return
	}
	u.unrecorded = append(u.unrecorded, e)
	if len(u.unrecorded) == 1 {
		u.progress.Linef("cannot write %s, printing its missing lines instead: %v", u.draft.name, err)
	}
	// If this cannot be printed either, only the end of the upload can still write it.
	u.progress.WithoutBar(func() { _ = filelist.Encode(u.spill, []filelist.Entry{e}) })
}

// withProgress moves the bar as a source is read, and back if it is read again.
func withProgress(open func() (io.ReadCloser, int64, error), p *command.Progress) func() (io.ReadCloser, int64, error) {
	var last *command.TrackedReader
	return func() (io.ReadCloser, int64, error) {
		if last != nil {
			last.Undo()
		}
		r, size, err := open()
		last = p.Track(r)
		return last, size, err
	}
}

// finish puts the manifest in place and reports the result. stopped says why not every
// file was tried.
func (u *uploader) finish(stopped error, stdout, stderr io.Writer) error {
	r := &u.report
	whole := stopped == nil && len(r.Failed) == 0
	place, commitErr := u.commitManifest(whole, stdout)
	if u.opt.manifest != "-" {
		r.Manifest = place
	}
	if u.opt.json {
		if err := command.PrintJSON(stdout, r); err != nil {
			return errors.Join(err, commitErr)
		}
	} else {
		fmt.Fprintf(stderr, "stored %s, %s, in %.1f s", volume.Count(r.Files, "file"), command.FormatBytes(r.Bytes), r.Seconds)
		if r.Present > 0 {
			fmt.Fprintf(stderr, "; %d already stored", r.Present)
		}
		if len(r.Skipped) > 0 {
			fmt.Fprintf(stderr, "; skipped %d", len(r.Skipped))
		}
		if place != "" {
			fmt.Fprintf(stderr, "; manifest: %s", place)
		}
		fmt.Fprintln(stderr)
	}
	var failed error
	if n := len(r.Failed); n > 0 {
		failed = fmt.Errorf("%d of %s could not be stored", n, volume.Count(n+r.Files+r.Present, "file"))
	}
	err := errors.Join(commitErr, failed, stopped)
	if err != nil && place != "" {
		err = fmt.Errorf("%w\nRun the same command again to store the files missing from %s", err, place)
	}
	return err
}

// commitManifest turns the draft into the final manifest, and returns where that is, "" if there
// is none.
func (u *uploader) commitManifest(whole bool, stdout io.Writer) (place string, err error) {
	entries := slices.SortedFunc(maps.Values(u.entries), func(a, b filelist.Entry) int { return strings.Compare(a.Path, b.Path) })
	if len(entries) == 0 {
		return "", u.draft.remove()
	}
	if u.opt.manifest != "-" {
		to := u.draft.name
		if u.opt.force {
			to = u.opt.manifest
		}
		place, err = u.draft.commit(to, entries, whole, u.unrecorded)
		if place == "" {
			err = errors.Join(err, filelist.Encode(u.spill, entries))
		}
		return place, err
	}
	err = filelist.Encode(stdout, entries)
	if err != nil && u.draft.file == nil {
		return "", errors.Join(err, filelist.Encode(u.spill, entries))
	}
	if err == nil && whole {
		return "", u.draft.remove()
	}
	return u.draft.name, errors.Join(err, u.draft.close())
}
