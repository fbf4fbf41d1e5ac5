package lifecycle

import (
	"cmp"
	"context"
	"slices"
	"time"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// previewPages bounds the work of one step of a dry run.
const previewPages = 10

// Preview is what one step of a dry run has found.
type Preview struct {
	At       time.Time     `json:"at"`
	Rules    int           `json:"rules"`    // that were tried
	Examined int64         `json:"examined"` // versions and uploads
	Stored   int64         `json:"stored"`   // versions and uploads in the whole bucket
	Due      []PreviewItem `json:"due,omitempty"`
}

// PreviewItem is one version or upload that is due.
type PreviewItem struct {
	Key     string             `json:"key"`
	Version string             `json:"version,omitempty"`
	Upload  string             `json:"upload,omitempty"`
	Rule    string             `json:"rule"`
	Kind    s3rules.ExpiryKind `json:"kind"`
	Bytes   int64              `json:"bytes"`
	Locked  bool               `json:"locked,omitempty"` // so it stays
}

// PreviewStep does one step of a dry run, and returns where the next one begins; nil after the last.
// It changes nothing.
func PreviewStep(ctx context.Context, store metadata.Store, bucket metadata.BucketRef, scan metadata.Scan) (Preview, *metadata.ScanCursor, error) {
	p, next := Preview{At: scan.At}, &scan.From
	for i := 0; i < previewPages && next != nil; i++ {
		scan.From = *next
		a, err := store.Ask(ctx, metadata.Query{Caller: admin, Bucket: bucket, Scan: &scan})
		if err != nil {
			return Preview{}, nil, err
		}
		for _, d := range a.Scanned.Due {
			p.Due = append(p.Due, PreviewItem{
				Key: d.Expiry.Key, Version: string(d.Expiry.Version), Upload: d.Expiry.Upload, Rule: d.Rule, Kind: d.Kind, Bytes: d.Size, Locked: d.Locked,
			})
		}
		u := a.Bucket.Usage
		p.Stored = u.Objects + u.OldVersions + u.DeleteMarkers + u.Uploads
		p.Rules = a.Scanned.Rules
		p.Examined += int64(a.Scanned.Examined)
		next = a.Scanned.Next
	}
	return p, next, nil
}

// Total sums up the items of one rule and kind.
type Total struct {
	Rule   string             `json:"rule"`
	Kind   s3rules.ExpiryKind `json:"kind"`
	Count  int64              `json:"count"`
	Bytes  int64              `json:"bytes"`
	Locked int64              `json:"locked"` // versions that stay, and are in neither sum
}

// Totals is sorted by rule and kind.
type Totals []Total

// Add counts an item.
func (t *Totals) Add(item PreviewItem) {
	i, found := slices.BinarySearchFunc(*t, item, func(have Total, item PreviewItem) int {
		return cmp.Or(cmp.Compare(have.Rule, item.Rule), slices.Index(kinds, have.Kind)-slices.Index(kinds, item.Kind))
	})
	if !found {
		*t = slices.Insert(*t, i, Total{Rule: item.Rule, Kind: item.Kind})
	}
	if total := &(*t)[i]; item.Locked {
		total.Locked++
	} else {
		total.Count++
		total.Bytes += item.Bytes
	}
}
