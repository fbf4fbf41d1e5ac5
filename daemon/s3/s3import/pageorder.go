package s3import

import (
	"cmp"
	"slices"
	"strings"
)

func (e entry) isMarker() bool { return e.XMLName.Local == "DeleteMarker" }

// arrange returns the entries of a page by key, each version once, and the current one of each key first. It otherwise
// keeps the source's order, which times do not tell. continuedKey is the last key of the page before.
func arrange(entries []entry, continuedKey string) []entry {
	entries = withoutRepeats(entries)
	areMarkersFirst := hasAllMarkersFirst(entries)
	// A page in SeaweedFS's order has each key's entries together already, and keeps that order.
	if areMarkersFirst && !slices.IsSortedFunc(entries, compareAsFolders) {
		slices.SortStableFunc(entries, compareKeys)
	}
	for rest := entries; len(rest) > 0; {
		history := firstHistory(rest)
		if areMarkersFirst {
			sinkMarkers(history)
		}
		if history[0].Key != continuedKey {
			raiseLatest(history)
		}
		rest = rest[len(history):]
	}
	return entries
}

// hasAllMarkersFirst reports whether a page has delete markers, and all of them come before its versions. MinIO before
// 2022-10 splits each page like that.
func hasAllMarkersFirst(entries []entry) bool {
	markers := leadingMarkers(entries)
	return markers > 0 && !slices.ContainsFunc(entries[markers:], entry.isMarker)
}

// withoutRepeats keeps the first entry of each version. It overwrites entries.
func withoutRepeats(entries []entry) []entry {
	type versionOfKey struct{ key, version string }
	seen := map[versionOfKey]bool{}
	unique := entries[:0]
	for _, e := range entries {
		if id := (versionOfKey{e.Key, e.VersionID}); !seen[id] {
			seen[id] = true
			unique = append(unique, e)
		}
	}
	return unique
}

// firstHistory returns the entries at the start that have one key.
func firstHistory(entries []entry) []entry {
	n := 1
	for n < len(entries) && entries[n].Key == entries[0].Key {
		n++
	}
	return entries[:n]
}

func compareKeys(a, b entry) int { return cmp.Compare(a.Key, b.Key) }

// compareAsFolders compares keys folder by folder, as SeaweedFS does. So a/b comes before a-b.
func compareAsFolders(a, b entry) int {
	return slices.Compare(strings.Split(a.Key, "/"), strings.Split(b.Key, "/"))
}

func leadingMarkers(entries []entry) (n int) {
	for n < len(entries) && entries[n].isMarker() {
		n++
	}
	return n
}

// sinkMarkers moves the markers at the start of a key's history below the versions that are newer.
func sinkMarkers(history []entry) {
	for from := leadingMarkers(history) - 1; from >= 0; from-- {
		for i := from; i+1 < len(history) && history[i+1].isVersionNewerThan(history[i]); i++ {
			history[i], history[i+1] = history[i+1], history[i]
		}
	}
}

func (e entry) isVersionNewerThan(other entry) bool {
	return !e.isMarker() && e.LastModified.After(other.LastModified)
}

// raiseLatest moves the entry that the source calls the latest to the start of its key's history.
func raiseLatest(history []entry) {
	isLatest := func(e entry) bool {
		// SeaweedFS calls each null version the latest, even one that is older than the first entry.
		isOldNull := e.VersionID == "null" && e.LastModified.Before(history[0].LastModified)
		return e.IsLatest && !isOldNull
	}
	for i := slices.IndexFunc(history, isLatest); i > 0; i-- {
		history[i], history[i-1] = history[i-1], history[i]
	}
}
