package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Bucket is a bucket that a user has named in place of a collection.
type Bucket struct {
	Name       string
	Collection string // that holds the objects of all buckets
}

// BucketName returns the bucket that a user may mean by NAME or by s3://NAME/...; "" for none.
func BucketName(given string) string {
	if scope, err := backup.ParseURL(given); err == nil {
		return scope.Bucket
	}
	if metadata.CheckBucketName(given) != nil {
		return ""
	}
	return given
}

// URL returns the bucket as commands take it.
func (b Bucket) URL() string { return backup.URL(b.Name, "") }

// Explain says that the bucket is no collection, and gives advice.
func (b Bucket) Explain(format string, args ...any) error {
	return fmt.Errorf("%s is a bucket of S3, not a collection; %s", b.Name, fmt.Sprintf(format, args...))
}

// bucketTimeout bounds FindBucket, because commands for collections must work while S3 does not.
const bucketTimeout = 10 * time.Second

// FindBucket reports whether collection has no volumes, and is the name of a bucket. It reports false
// if it cannot tell, as for a caller who is no admin.
func (f AdminFlags) FindBucket(ctx context.Context, collection string) (Bucket, bool) {
	name := BucketName(collection)
	if name == "" {
		return Bucket{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()
	c, err := f.connect(ctx, admin.Options{Patience: time.Nanosecond}) // asks each master once
	if err != nil {
		return Bucket{}, false
	}
	defer c.Close()
	view, err := c.Summary(ctx, cluster.ViewQuery{Collection: name})
	if err != nil || view.S3 == nil || view.S3.Store == "" || view.Summary == nil {
		return Bucket{}, false
	}
	if view.Summary.Matches > 0 && name == collection {
		return Bucket{}, false
	}
	var list s3admin.BucketList
	if c.Get(ctx, s3admin.BucketsPath, nil, &list) != nil {
		return Bucket{}, false
	}
	found := slices.ContainsFunc(list.Buckets, func(b s3admin.Bucket) bool { return b.Name == name })
	return Bucket{name, volume.ReservedCollection(view.S3.Store)}, found
}

// WarnOfBucket prints a warning if collection is only the name of a bucket. It is no error, because
// storing the first file creates a collection of that name.
func WarnOfBucket(cmd *cobra.Command, masters []string, collection string) {
	if b, ok := (AdminFlags{Masters: masters}).FindBucket(cmd.Context(), collection); ok {
		fmt.Fprintln(cmd.ErrOrStderr(), b.Explain("this command stores nothing in the bucket; for that use an S3 client, as in: aws s3 cp FILE %s/", b.URL()))
	}
}

// CommandLine returns a command of weedd with these words, for advice to the user. It has the flags
// that make it reach the same cluster as the running command, cmd.
func (f AdminFlags) CommandLine(cmd *cobra.Command, words ...string) string {
	if cmd.Flags().Changed("master") {
		words = append(words, "--master", strings.Join(f.Masters, ","))
	}
	if f.TokenFile != "" && slices.Contains([]string{"ls", "restore", "s3"}, words[0]) {
		words = append(words, "--token-file", f.TokenFile)
	}
	line := "weedd"
	for _, word := range words {
		line += " " + spellControls(volume.ShellQuote(word))
	}
	return line
}

// spellControls rewrites a word in single quotes, so that it has no character that EscapeLine would change.
func spellControls(quoted string) string {
	var b strings.Builder
	for _, char := range strings.Split(quoted, "") {
		if EscapeLine(char) == char {
			b.WriteString(char)
			continue
		}
		b.WriteString(`'$'`)
		for _, c := range []byte(char) {
			fmt.Fprintf(&b, `\x%02x`, c)
		}
		b.WriteString(`''`)
	}
	return b.String()
}
