package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// Finding is one thing that Check found.
type Finding struct {
	Volume volume.ID `json:"volume"`
	Path   string    `json:"path"`
	Offset int64     `json:"offset"`         // in .dat; -1 if it is not about a place there
	Key    string    `json:"key,omitempty"`  // in hex; "" if it is not about a file
	What   string    `json:"what"`           // what is wrong
	Fix    string    `json:"fix,omitempty"`  // what can be done about it, "" for nothing
	Note   bool      `json:"note,omitempty"` // no problem, but worth knowing

	File      string `json:"-"` // suffix of Path
	Tolerated bool   `json:"-"` // it is about the index, and a daemon works around it

	end     int64 // where the damage in .dat ends
	isIndex bool
}

// noOffset is the Offset of a finding that is not about a place in .dat.
const noOffset = -1

// What can be done about findings.
const (
	fixIndex      = "weedd volume fix rebuilds .idx from .dat"
	fixOwnIndex   = "weedd volume fix cuts .idx before the first wrong row; the daemon rebuilds the rest from .dat"
	fixTail       = "weedd volume fix saves them to a separate file and cuts them off"
	fixOwnTail    = "the daemon cuts them off when it opens the copy"
	fixPadding    = "weedd volume fix adds them"
	fixRecord     = "weedd volume fix leaves it as it is; other records are not affected"
	fixCheckpoint = "the daemon ignores the checkpoint and reads the whole volume once"
	fixCluster    = "the cluster replaces this copy from another one; if there is none, weedd volume export saves what can be read"
	fixCopyFile   = "the cluster replaces this copy from another one; if there is none, weedd volume fix rebuilds this file"
	fixCompaction = "weedd volume fix finishes it, and so does the daemon when it starts"
	fixShard      = "reads avoid these bytes; weedd volume fix rebuilds them if there are enough other shards"
	fixErasure    = "every server with shards of the volume has the same index: copy it from another server"
	fixOwnShard   = "reads avoid these bytes; the daemon rebuilds them from the other shards"
	fixOwnRows    = "the daemon fetches the rows from another copy"
)

// maxFindings is how many findings of a volume are listed; the others are only
// counted.
const maxFindings = 1000

type findings struct {
	found         Found
	ours          bool
	foreignShards bool // a volume in shards of SeaweedFS
	shed          bool // a copy of ours whose prefix is in shards only
	list          []Finding
	more          int
	bad           bool // there is one that is not a Note
	badIndex      bool // the same, among those about the index
}

// add notes a finding, and fills in its volume and path. Beyond maxFindings it is only counted.
func (f *findings) add(x Finding) {
	f.bad = f.bad || !x.Note
	f.badIndex = f.badIndex || x.isIndex && !x.Note
	if len(f.list) == maxFindings {
		f.more++
		return
	}
	x.Volume, x.Path = f.found.ID, f.found.pathOf(x.File)
	f.list = append(f.list, x)
}

// addAboutIndex adds a finding about the index, with the remedy that fits the kind of the volume.
func (f *findings) addAboutIndex(x Finding) {
	x.isIndex = true
	switch {
	case f.foreignShards:
		x.File, x.Fix = format.ExtShardIndex, fixErasure
	case x.Note: // needs no remedy
	case f.shed: // a copy of ours whose first part is only in shards
		x.Fix = fixOwnRows
	case f.ours:
		x.Fix = fixOwnIndex
	default:
		x.Fix = fixIndex
	}
	f.add(x)
}

// hasDamageWithin reports whether damage in .dat between two offsets is already known,
// or may be among the findings that are not listed.
func (f *findings) hasDamageWithin(from, to int64) bool {
	for _, x := range f.list {
		if x.File == format.ExtDat && x.end > from && x.Offset < to {
			return true
		}
	}
	return f.more > 0
}

// CheckResult is the result of Check for one volume.
type CheckResult struct {
	Volume     volume.ID     `json:"volume"`
	Collection string        `json:"collection,omitempty"`
	Path       string        `json:"path"`
	Copy       volume.CopyID `json:"copy,omitempty"` // of ours
	Bytes      int64         `json:"bytes"`
	Records    int64         `json:"records"`
	Findings   []Finding     `json:"findings"`
	More       int           `json:"more,omitempty"` // findings that are not listed
	Good       bool          `json:"good"`           // none is a problem
}

// Problems returns the findings that are not notes.
func (r CheckResult) Problems() []Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.Note })
}

// IsDamaged reports whether bytes are lost that only another copy or other shards can bring back. A torn tail or a wrong index is no such damage.
func (r CheckResult) IsDamaged() bool {
	return slices.ContainsFunc(r.Problems(), func(f Finding) bool { return f.Fix == fixRecord || f.Fix == fixCluster || f.Fix == fixOwnShard })
}

// Check reads every record of a volume and verifies checksums, framing, the index
// against the data, and the small files next to it. It writes nothing, and may
// run while a daemon uses the volume: what is appended meanwhile is left out, and
// index rows that the daemon has not written yet are only noted as missing.
// progress is called with the bytes read. An error means that ctx has ended.
func Check(ctx context.Context, fs vfs.FS, f Found, progress func(int64)) (CheckResult, error) {
	s, res, err := runChecker(ctx, fs, f, nil, progress)
	if s != nil {
		err = errors.Join(err, s.v.close())
	}
	return res, err
}

// runChecker opens a checker and runs it, and returns it with its files still open. If the volume
// cannot be opened, that is a finding and not an error: the checker is nil then, and nothing is left
// open. visit may be nil; see checker.visit.
func runChecker(ctx context.Context, fs vfs.FS, f Found, visit func(*checker, *span, []format.Row), progress func(int64)) (*checker, CheckResult, error) {
	if progress == nil {
		progress = func(int64) {}
	}
	report := &findings{found: f, ours: f.has(format.ExtCopy)}
	res := CheckResult{Volume: f.ID, Collection: f.Collection, Path: f.Path()}
	checkNames(fs, f, report)
	s, err := openChecker(ctx, fs, f, report, progress)
	if err != nil {
		problem := Finding{File: format.ExtDat, Offset: noOffset, What: cannotServe(err)}
		if report.ours {
			problem.Fix = fixCluster
		}
		report.add(problem)
		err = nil
	} else {
		s.visit = visit
		res.Bytes, res.Copy = s.size, s.copy
		err = s.run()
		res.Records = s.records
	}
	res.Findings, res.More, res.Good = report.list, report.more, !report.bad
	return s, res, err
}

func cannotServe(err error) string {
	if errors.Is(err, os.ErrNotExist) {
		return "there is no data file"
	}
	return err.Error()
}

// checkNames reports files left by an unfinished operation, and checks
// the volume info.
func checkNames(fs vfs.FS, f Found, report *findings) {
	if f.has(format.ExtRemoval) {
		report.add(Finding{File: format.ExtRemoval, Offset: noOffset, Note: true, What: "the copy is being removed or set aside; the daemon finishes that when it starts"})
	}
	switch {
	case f.has(format.ExtCommit):
		report.add(Finding{File: format.ExtCommit, Offset: noOffset, Note: report.ours, What: "a compaction was interrupted while it was being committed", Fix: fixCompaction})
	case f.has(format.ExtReady):
		report.add(Finding{File: format.ExtReady, Offset: noOffset, Note: true, What: "new files of a compaction are ready; the cluster decides whether they are used"})
	case f.has(format.ExtNewDat) || f.has(format.ExtNewIdx):
		report.add(Finding{File: format.ExtNewDat, Offset: noOffset, Note: true, What: "an uncommitted compaction left files behind; they are not used"})
	}
	b, err := vfs.ReadFile(fs, f.Base+format.ExtVif)
	switch {
	case errors.Is(err, os.ErrNotExist):
		report.add(Finding{File: format.ExtVif, Offset: noOffset, Note: true, What: "there is no volume info; the super block is used instead"})
	case err != nil:
		report.add(Finding{File: format.ExtVif, Offset: noOffset, What: err.Error()})
	case !json.Valid(b):
		report.add(Finding{File: format.ExtVif, Offset: noOffset, Note: true, What: fmt.Sprintf("the volume info (%d bytes) is not valid JSON and is ignored", len(b))})
	}
}
