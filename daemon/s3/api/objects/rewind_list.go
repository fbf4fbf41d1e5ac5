package objects

import (
	"slices"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/brake"
)

// RewindTrash says what an admin should know of the trash before a rewind.
type RewindTrash struct {
	Incomplete bool `json:"incomplete,omitempty"` // it may lack something that was removed after the time to return to
	Off        bool `json:"off,omitempty"`        // for this bucket
	Warns      bool `json:"warns,omitempty"`      // its brake does or is about to, and this rewind will end that, since it undoes all of the accident
	LacksData  bool `json:"lacks_data,omitempty"` // some objects may come back unreadable; only in the first step

	NoBucket bool   `json:"no_bucket,omitempty"` // the bucket was deleted; only a preview works until it is created again
	Owner    string `json:"owner,omitempty"`     // of the bucket, or of the deleted one
	// IsUnseen says that the bucket was created after the preview, and is public, or has another owner than the deleted one.
	IsUnseen bool `json:"unseen,omitempty"`
}

// listWithTrash returns the histories of a page of keys, by their versions and the trash, and whether more follow.
func (w *rewinder) listWithTrash() (keys []metadata.History, more bool, err error) {
	page := metadata.HistoryPage{TrashScope: metadata.TrashScope{Prefix: w.Prefix, Exact: w.Exact}, At: w.At, After: w.After}
	answer, err := w.ask(w.r, metadata.Query{Histories: &page})
	if err != nil {
		return nil, false, err
	}
	of := answer.Trashes[0]
	w.trashRows, w.dueBrake = of.Usage.Rows, brake.Decide(of, w.began)
	isComplete := answer.Summary.Trash.IsCompleteAt(w.At, of, answer.Bucket)
	w.trash = &RewindTrash{
		Incomplete: !isComplete,
		Warns:      isComplete && w.Prefix == "" && brake.IsUndoneBy(of, w.At, w.UnchangedSince, w.began),
	}
	switch b := answer.Bucket; {
	case b != nil:
		w.bucket = b
		w.trash.Off, w.trash.Owner = b.NoTrash, b.Owner
		isAfterPreview := !w.UnchangedSince.IsZero() && b.Created.After(w.UnchangedSince)
		w.trash.IsUnseen = isAfterPreview && (b.Owner != of.FormerOwner || b.PublicBy() != "")
	case of.Usage.Rows == 0:
		return nil, false, s3error.New(s3error.NoSuchBucket, "Bucket %.64q does not exist, and the trash has nothing of it.", w.Bucket)
	case w.Apply:
		return nil, false, s3error.New(s3error.NoSuchBucket, "Bucket %q was deleted. Create it again first.", w.Bucket)
	default:
		w.bucket = &metadata.Bucket{Name: w.Bucket}
		w.trash.NoBucket, w.trash.Owner = true, of.FormerOwner
	}
	return answer.Histories, answer.More, nil
}

// listVersions returns the keys in one page of versions, and whether more follow. A key that the page cuts off is left to
// the next step. But if it has filled the page, further pages are read until its version of that time is found.
func (w *rewinder) listVersions() (keys []metadata.History, more bool, err error) {
	list := metadata.ListVersions{Page: metadata.Page{Prefix: w.Prefix, After: w.After, Limit: metadata.MaxPage}}
	page, err := w.r.List(w.metadata, metadata.Query{ListVersions: &list}, metadata.MaxPage)
	if err != nil {
		return nil, false, err
	}
	w.bucket = page.Bucket
	keys = addVersions(nil, page.Objects, w.At)
	for page.More && len(keys) == 1 && keys[0].Then == nil && w.bucket.Versioning == metadata.VersioningEnabled {
		last := page.Objects[len(page.Objects)-1]
		list.Page.After, list.AfterVersion = last.Key, last.Version
		if page, err = w.ask(w.r, metadata.Query{ListVersions: &list}); err != nil {
			return nil, false, err
		}
		keys = addVersions(keys, page.Objects, w.At)
	}
	if w.Exact {
		return slices.DeleteFunc(keys, func(k metadata.History) bool { return k.Key != w.Prefix }), false, nil
	}
	if page.More && len(keys) > 1 {
		keys = keys[:len(keys)-1]
	}
	return keys, page.More, nil
}

// addVersions adds a page of versions to the histories of their keys. Among versions of equal times, the order
// of the listing tells which was written last.
func addVersions(keys []metadata.History, page []metadata.Object, at time.Time) []metadata.History {
	for _, version := range page {
		if len(keys) == 0 || keys[len(keys)-1].Key != version.Key {
			keys = append(keys, metadata.History{Key: version.Key, Latest: &version})
		}
		k := &keys[len(keys)-1]
		k.Examined++
		if k.Then == nil && !version.Modified.After(at) {
			k.Then = &version
			k.Past = pastOf(k, at)
		}
	}
	return keys
}

// pastOf judges a key by the newest of its versions that is not dated after a time.
func pastOf(k *metadata.History, at time.Time) metadata.Past {
	switch {
	case k.Then == k.Latest:
		return metadata.PastAsNow
	case !k.Then.Replaced.After(at): // what had replaced it by then is no longer listed
		return metadata.PastGone
	case k.Then.DeleteMarker:
		return metadata.PastDeleted
	}
	return metadata.PastInBucket
}
