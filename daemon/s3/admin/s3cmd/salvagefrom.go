package s3cmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/offline"
)

// This file is salvage --from: objects that lack blobs get them from volume files that no node serves.
// The master accepts the bytes only if they have the object's digests (rule N12).

// repairResult is the output of salvage --from --json. It has an entry for each object, or part of one, that lacked data.
type repairResult struct {
	Contents []repairedContent `json:"contents"`
}

type repairedContent struct {
	Bucket  string             `json:"bucket"`
	Key     string             `json:"key"`
	Version metadata.VersionID `json:"version,omitempty"`
	Part    int                `json:"part,omitempty"`
	Error   string             `json:"error,omitempty"` // why it still lacks data
	// Accepted says that an operator has accepted the loss of all that it lacks, so an error leaves the exit code.
	Accepted bool `json:"accepted,omitempty"`
}

func (o *salvageOptions) runFrom(cmd *cobra.Command) error {
	if o.bucket+o.dir != "" || o.dryRun || o.skipMissingKeys {
		return command.UsageError("--from repairs objects in their place, so give none of --bucket, --dir, --dry-run and --skip-missing-keys")
	}
	r := &repair{fs: command.EnvOf(cmd.Context()).FS, picked: map[volume.ID][]*offline.Picked{}, missing: map[volume.FileID]collector.Missing{}}
	defer r.close()
	for _, dir := range o.from {
		if err := r.findVolumes(dir); err != nil {
			return command.UsageError("--from: %v", err)
		}
	}
	if len(r.volumes) == 0 {
		return command.UsageError("--from: %s has no volume of S3; name the directory cut or aside of a disk, or weedd-node/volumes of a former one", strings.Join(o.from, " or "))
	}
	var checked checkResult
	result := repairResult{Contents: []repairedContent{}}
	err := o.call(cmd, func(c *admin.Cluster) (err error) {
		r.store = c.S3()
		silent := checkOptions{json: true}
		if err := silent.walk(cmd, c, &checked); err != nil {
			return err
		}
		return r.repairAll(cmd, checked.MissingBlobs, &result)
	})
	if err != nil {
		return err
	}
	isFailure := func(c repairedContent) bool { return c.Error != "" && !c.Accepted }
	switch err := o.print(cmd, result, result.text()); {
	case err != nil:
		return err
	case slices.ContainsFunc(result.Contents, isFailure):
		return command.WithExitCode(command.ExitProblems, errors.New("some objects still lack data; mend any cause above, such as a full disk, and run this again; "+
			"weedd status says what else may have the data, and how to accept its loss; if it is on several hosts, copy the directories to one, and give --from for each"))
	case len(checked.Skipped) > 0:
		return command.WithExitCode(command.ExitProblems, fmt.Errorf("%s had to be skipped; see weedd status", volume.Count(len(checked.Skipped), "volume")))
	}
	return nil
}

func (r repairResult) text() string {
	var b strings.Builder
	failures := 0
	for _, c := range r.Contents {
		line := "repaired: " + c.Bucket + "/" + c.Key
		if c.Version != "" {
			line += ", version " + string(c.Version)
		}
		if c.Part > 0 {
			line += fmt.Sprint(", part ", c.Part)
		}
		if c.Error != "" {
			line = "not " + line + ": " + c.Error
			failures++
		}
		fmt.Fprintln(&b, command.EscapeLine(line))
	}
	fmt.Fprintf(&b, "repaired %d of %d objects and parts that lacked data\n", len(r.Contents)-failures, len(r.Contents))
	return b.String()
}

// repair is one run of salvage --from.
type repair struct {
	fs      vfs.FS
	store   admincall.Client
	volumes []offline.Found
	picked  map[volume.ID][]*offline.Picked
	missing map[volume.FileID]collector.Missing
}

// findVolumes adds the volumes of S3 in a directory, in those directly below it, and in those of its cut and aside.
func (r *repair) findVolumes(dir string) error {
	names, err := r.fs.ReadDir(dir)
	if errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("%s is no directory; put the files of an export into a new one first: mkdir DIR && weedd volume import DIR %s --volume N", dir, volume.ShellQuote(dir))
	}
	if err != nil {
		return err
	}
	for _, name := range append(names, ".") {
		found, err := offline.Find(r.fs, filepath.Join(dir, name))
		if err != nil && !errors.Is(err, syscall.ENOTDIR) {
			return err
		}
		r.volumes = append(r.volumes, slices.DeleteFunc(found, func(f offline.Found) bool { return !volume.IsReserved(f.Collection) })...)
	}
	for _, name := range []string{"cut", "aside"} {
		if !slices.Contains(names, name) {
			continue
		}
		if err := r.findVolumes(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (r *repair) close() {
	for _, copies := range r.picked {
		for _, p := range copies {
			_ = p.Close() // it was only read
		}
	}
}

// repairAll adds each content with a missing blob to the result.
func (r *repair) repairAll(cmd *cobra.Command, missing []collector.Missing, result *repairResult) error {
	ctx := cmd.Context()
	contents, err := r.findContents(ctx, missing)
	if err != nil {
		return err
	}
	r.openVolumes(cmd)
	progress := command.NewProgress(cmd.ErrOrStderr(), "repairing", int64(len(contents)), false)
	defer progress.Done()
	for _, id := range contents {
		answer, err := r.store.Ask(ctx, metadata.Query{GetContent: &id})
		if admincall.UnlessGarbage(err) != nil {
			return err
		}
		if c := answer.Content; c != nil {
			outcome := repairedContent{Bucket: c.Bucket, Key: c.Key, Version: c.Version, Accepted: r.isAccepted(c.Blobs)}
			if c.Upload != "" {
				outcome.Part = c.Part.Number
			}
			if err := r.repairOne(ctx, id, c); err != nil {
				outcome.Error = err.Error()
			}
			result.Contents = append(result.Contents, outcome)
		}
		progress.Add(1)
	}
	return ctx.Err()
}

func (r *repair) isAccepted(blobs []metadata.Blob) bool {
	return !slices.ContainsFunc(blobs, func(b metadata.Blob) bool {
		m, isMissing := r.missing[b.ID]
		return isMissing && !m.Accepted
	})
}

// findContents notes the missing blobs, and returns the contents that have them.
func (r *repair) findContents(ctx context.Context, missing []collector.Missing) (contents []metadata.ContentID, _ error) {
	for _, m := range missing {
		id, err := volume.ParseFileID(m.Blob)
		if err != nil {
			return nil, err
		}
		r.missing[id] = m
		before := volume.FileID{Volume: id.Volume, Key: id.Key - 1}
		answer, err := r.store.Ask(ctx, metadata.Query{BlobRows: &metadata.BlobRows{After: before, Limit: 1}})
		if err != nil {
			return nil, err
		}
		if rows := answer.BlobRows; len(rows) > 0 && rows[0].Blob.ID == id { // otherwise it was collected meanwhile
			contents = append(contents, rows[0].Content)
		}
	}
	slices.Sort(contents)
	return slices.Compact(contents), nil
}

// openVolumes opens the volumes that may have missing blobs. One that cannot be read does not hold up the others.
func (r *repair) openVolumes(cmd *cobra.Command) {
	for _, f := range r.volumes {
		keys := map[volume.Key]bool{}
		for id := range r.missing {
			if id.Volume == f.ID {
				keys[id.Key] = true
			}
		}
		if len(keys) == 0 {
			continue
		}
		p, err := offline.OpenPicked(cmd.Context(), r.fs, f, keys)
		if err != nil {
			command.Lines(cmd.ErrOrStderr()).Linef("%s is left out, since it cannot be read: %v", f.Path(), err)
			continue
		}
		r.picked[f.ID] = append(r.picked[f.ID], p)
	}
}

// repairOne sends all bytes of a content to a master. It first looks for the missing ones, so that nothing is stored in vain.
func (r *repair) repairOne(ctx context.Context, id metadata.ContentID, c *metadata.ReferencedContent) error {
	for _, b := range c.Blobs {
		if _, err := r.readMissing(b); err != nil {
			return err
		}
	}
	in, out := io.Pipe()
	var reading errgroup.Group
	reading.Go(func() error { return out.CloseWithError(r.copyBlobs(ctx, out, c.Blobs)) })
	defer reading.Wait()
	defer in.Close()
	return r.store.Write(ctx, metadata.Command{SwapBlobs: &metadata.SwapBlobs{Old: id}}, in, c.Part.Size)
}

// copyBlobs writes the plain bytes of blobs to w.
func (r *repair) copyBlobs(ctx context.Context, w io.Writer, blobs []metadata.Blob) error {
	for _, b := range blobs {
		stored, err := r.readMissing(b)
		switch {
		case err != nil:
		case stored == nil:
			err = r.store.Read(ctx, w, []metadata.Blob{b})
		case b.IsSealed():
			err = r.store.Decrypt(ctx, w, b, stored)
		default:
			_, err = w.Write(stored)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readMissing returns a blob as it was stored, or nil if the store still has it.
func (r *repair) readMissing(b metadata.Blob) ([]byte, error) {
	if _, isMissing := r.missing[b.ID]; !isMissing {
		return nil, nil
	}
	for _, p := range r.picked[b.ID.Volume] {
		if n, err := p.Read(b.ID); err == nil {
			defer n.Release()
			return bytes.Clone(n.Data), nil
		}
	}
	return nil, fmt.Errorf("these directories have no intact blob %s", b.ID)
}
