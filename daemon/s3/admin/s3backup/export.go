// Package s3backup saves the metadata of S3 as the lines of a backup.
package s3backup

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/brake"
	"weedd/volume"
)

const exportCall = "export"

// Export writes the lines of a MetadataEncoder to w. They are of one moment, after the call began.
func Export(ctx context.Context, send admincall.Client, w io.Writer) (e Exported, err error) {
	request, _ := json.Marshal(exportRequest{LatestFormat}) // a number always can be encoded
	err = send(ctx, admincall.Call{Name: exportCall, Head: request, Out: w, Result: &e})
	return e, err
}

// Calls is a master's side of Export.
var Calls = map[string]admincall.Func{exportCall: export}

// Exported counts what an export has.
type Exported struct {
	Store   string `json:"store"`
	Keys    int    `json:"keys"`
	Buckets int    `json:"buckets"`
	Objects int64  `json:"objects"`
	Bytes   int64  `json:"bytes"`
	Uploads int64  `json:"uploads"` // that it leaves out
	// Versions are the old versions and the delete markers. Objects lacks them, and Bytes has theirs.
	Versions int64 `json:"versions,omitempty"`
	// EncryptionKeys are those that its blobs and secrets are encrypted with.
	EncryptionKeys KeySet `json:"encryption_keys,omitempty"`
	// NewerKeys are those of Keys that releases before 0.5.0 cannot restore.
	NewerKeys int `json:"newer_keys,omitempty"`
	// MarkedBuckets are those of Buckets that are like MinIO, which releases before 0.6.0 cannot restore.
	MarkedBuckets int `json:"marked_buckets,omitempty"`
	// NewerRights counts the named policies, groups, keys and buckets' policies that releases before 0.6.0 cannot restore.
	NewerRights int `json:"newer_rights,omitempty"`
	// CustomerKeyVersions are encrypted with keys of their clients. Releases before 0.6.0 cannot restore them.
	CustomerKeyVersions int64 `json:"customer_key_versions,omitempty"`
	// TrashSeconds is for how long the store keeps its trash; 0 if it has none.
	TrashSeconds int64 `json:"trash_seconds,omitempty"`
	// Sizes has all buckets, by name. Masters before 0.7.0 leave it nil.
	Sizes map[string]Size `json:"sizes,omitzero"`

	bucket string // of the objects that follow
}

// Size counts the current objects of a bucket. Its JSON is part of the format.
type Size struct {
	Objects int64 `json:"objects"`
	Bytes   int64 `json:"bytes"`
	NoTrash bool  `json:"no_trash,omitempty"`
	// LossBegan is set for 30 days after the bucket has lost most of its data, also by overwrites, and whatever a rewind has done.
	LossBegan time.Time `json:"loss_began,omitzero"`
	// LostEver counts the objects that were deleted or overwritten when they were over a week old. Only differences count.
	LostEver int64 `json:"lost_ever,omitempty"`
}

func (e *Exported) count(item metadata.Item) {
	e.EncryptionKeys.AddBlobs(item.Blobs...)
	if item.IsNewerThanVersion5() {
		e.NewerRights++
	}
	if item.Object != nil && item.Object.NeedsCustomerKey() {
		e.CustomerKeyVersions++
	}
	switch {
	case item.Mark != nil, item.NamedPolicy != nil, item.Group != nil:
	case item.Key != nil:
		e.Keys++
		e.EncryptionKeys.AddSecrets(item.Key)
		if item.Key.IsNewerThanVersion4() {
			e.NewerKeys++
		}
	case item.Target != nil:
		e.EncryptionKeys.Add(item.Target.Sealed.Key())
	case item.Bucket != nil:
		e.Buckets++
		e.bucket = item.Bucket.Name
		e.Sizes[e.bucket] = Size{NoTrash: item.Bucket.NoTrash}
		if item.Bucket.LikeMinIO {
			e.MarkedBuckets++
		}
		e.Uploads += item.Bucket.Usage.Uploads
	case item.Object.DeleteMarker || !item.Object.Replaced.IsZero(): // no current object
		e.Versions++
		e.Bytes += item.Object.Size
	default:
		e.Objects++
		e.Bytes += item.Object.Size
		size := e.Sizes[e.bucket]
		size.Objects++
		size.Bytes += item.Object.Size
		e.Sizes[e.bucket] = size
	}
}

// KeySet is ids of encryption keys, in the order in which they were added.
type KeySet []seal.KeyID

// Add adds an id, unless it is zero or there already.
func (s *KeySet) Add(id seal.KeyID) {
	if !id.IsZero() && !slices.Contains(*s, id) {
		*s = append(*s, id)
	}
}

// AddSecrets adds the encryption keys that the secrets of a key are encrypted with.
func (s *KeySet) AddSecrets(key *metadata.Key) {
	for _, a := range key.AllAccessKeys() {
		s.Add(a.Sealed.Key())
	}
}

// AddBlobs adds the encryption keys that the blobs of some parts are encrypted with.
func (s *KeySet) AddBlobs(parts ...[]metadata.Blob) {
	for _, part := range parts {
		for _, b := range part {
			s.Add(b.Seal.Key)
		}
	}
}

// export writes all metadata from one snapshot.
func export(m *admincall.Master, ctx context.Context, in io.Reader, out io.Writer) (any, error) {
	request, err := readExportRequest(in)
	if err != nil {
		return nil, err
	}
	rows, err := m.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	m.Disclose(ctx, "The metadata of S3 was exported, as for a backup, with the secrets of all keys and targets")
	exported, err := writeMetadata(rows, out)
	if err != nil {
		return nil, fmt.Errorf("%w: export the metadata: %v", volume.ErrUnavailable, err) // another master may do better
	}
	return exported, request.checkKnows(exported)
}

func writeMetadata(rows metadata.Reader, out io.Writer) (Exported, error) {
	answer, err := metadata.Ask(rows, metadata.Query{Caller: admincall.Admin, Summary: &struct{}{}})
	if err != nil {
		return Exported{}, err
	}
	summary, lines := answer.Summary, NewMetadataEncoder(out)
	exported := Exported{Store: summary.Store, TrashSeconds: int64(summary.Trash.For / time.Second), Sizes: map[string]Size{}}
	err = metadata.Export(rows, func(item metadata.Item) error {
		exported.count(item)
		return lines.Encode(item)
	})
	if err != nil || !summary.Trash.IsChosen {
		return exported, err
	}
	return exported, exported.noteLosses(rows, summary.Now)
}

// noteLosses sets Size.LossBegan and Size.LostEver.
func (e *Exported) noteLosses(rows metadata.Reader, now time.Time) error {
	trashes, err := metadata.ReadTrashes(rows)
	for _, t := range trashes {
		if size, exists := e.Sizes[t.Bucket]; exists {
			size.LossBegan, size.LostEver = brake.AccidentBegan(t, now), t.LostEver
			if size.LossBegan.IsZero() && now.Before(t.Brake.Until) {
				size.LossBegan = t.Brake.LastBegan
			}
			e.Sizes[t.Bucket] = size
		}
	}
	return err
}
