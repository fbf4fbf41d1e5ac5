package metadb

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// maxLostKeys bounds Changes.Keys.
const maxLostKeys = 20

// Changes sums up the commands of entries that are lost. Some of them may have been refused.
type Changes struct {
	Uploads, Deletions, Others int
	FirstUpload                string     // its bucket and key
	Keys                       []string   // the names of the keys that were removed or changed
	Ceiling                    volume.Key // above the keys of all their blobs
	Last                       time.Time  // of the last entry
}

// Add counts the commands of one lost entry, which was appended to the log at the given time. An entry
// that cannot be decoded counts as one change of another kind.
func (d *Changes) Add(at time.Time, entry []byte) {
	d.Last = at.UTC()
	e, err := metadata.Decode[metadata.Entry](entry)
	if err != nil {
		d.Others++
		return
	}
	for _, c := range e.Commands {
		for _, b := range c.Blobs() {
			d.Ceiling = max(d.Ceiling, b.ID.Key+1) // it stays above the file keys of all lost blobs
		}
		switch {
		case c.PutObject != nil:
			d.addUpload(c.Bucket, c.PutObject.Key)
		case c.CompleteUpload != nil:
			d.addUpload(c.Bucket, c.CompleteUpload.Upload.Key)
		case c.RestoreObject != nil:
			d.addUpload(c.Bucket, c.RestoreObject.Object.Key)
		case c.Replicate != nil && c.Replicate.Step == metadata.AddVersion:
			d.addUpload(c.Bucket, c.Replicate.Object.Key)
		case c.Import != nil && c.Import.Step == metadata.ImportVersion:
			d.addUpload(c.Bucket, c.Import.Object.Key)
		case c.DeleteObjects != nil:
			d.Deletions += len(c.DeleteObjects.Objects)
		case restrictedKey(&c) != "":
			d.addKey(restrictedKey(&c))
		case c.Hold != nil || c.Collected != nil || c.NoteCeiling != nil || c.Expire != nil || c.LimitFeeds != nil || c.NoteUses != nil: // housekeeping, whose loss no user notices
		case c.Delivered != nil || c.Requeue != nil: // what they have removed is delivered again, and a comparison follows
		default:
			d.Others++
		}
	}
}

// restrictedKey returns the name of the key from which c may take a secret, a permission by policy or the role of an admin, or "".
func restrictedKey(c *metadata.Command) string {
	switch put := c.PutKey; {
	case c.DeleteKey != nil:
		return *c.DeleteKey
	case put != nil && put.Replace && (put.Key.Secret != "" || put.Key.Sealed != "" || put.Key.Disabled),
		put != nil && put.Was != nil && put.Was.Admin && !put.Key.Admin:
		return put.Key.Name
	case c.DeleteAccessKey != nil:
		return c.DeleteAccessKey.Key
	case c.SetAccessKey != nil && c.SetAccessKey.Inactive:
		return c.SetAccessKey.Key
	case c.PutKeyPolicy != nil:
		return c.PutKeyPolicy.Key
	case c.DeleteKeyPolicy != nil:
		return c.DeleteKeyPolicy.Key
	}
	return ""
}

func (d *Changes) addUpload(bucket metadata.BucketRef, key string) {
	if d.Uploads == 0 {
		d.FirstUpload = bucket.Name + "/" + key
	}
	d.Uploads++
}

func (d *Changes) addKey(name string) {
	d.Others++
	if !slices.Contains(d.Keys, name) && len(d.Keys) < maxLostKeys {
		d.Keys = append(d.Keys, name)
	}
}

// String lists the changes; "" for none.
func (d Changes) String() string {
	var parts []string
	if d.Uploads > 0 {
		parts = append(parts, fmt.Sprintf("%s (the first: %.100q)", volume.Count(d.Uploads, "uploaded object"), d.FirstUpload))
	}
	if d.Deletions > 0 {
		parts = append(parts, volume.Count(d.Deletions, "deletion"))
	}
	if d.Others > 0 {
		parts = append(parts, volume.Count(d.Others, "change")+" of keys, buckets, parts, tags or locks")
	}
	return strings.Join(parts, ", ")
}
