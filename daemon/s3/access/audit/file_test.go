package audit

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"weedd/volume/base/vfs"
)

// fullDisk writes half of what it gets, and fails.
type fullDisk struct{ vfs.OS }

type fullFile struct{ vfs.File }

func (d fullDisk) OpenFile(path string, flag int) (vfs.File, error) {
	f, err := d.OS.OpenFile(path, flag)
	return fullFile{f}, err
}

func (f fullFile) Fd() uintptr { return f.File.(interface{ Fd() uintptr }).Fd() }

func (f fullFile) WriteAt(b []byte, at int64) (int, error) {
	n, _ := f.File.WriteAt(b[:len(b)/2], at)
	return n, syscall.ENOSPC
}

// Each call opens the file anew, so goroutines are as separate as processes.
func TestMastersThatShareAFileKeepEachOthersLines(t *testing.T) {
	const batches, torn = 400, `{"torn`
	dir := t.TempDir()
	path := filepath.Join(dir, "audit.jsonl")
	if err := os.WriteFile(path, []byte(torn), 0o600); err != nil {
		t.Fatal(err)
	}
	lineOf := func(master string) string { return strings.Repeat(master, 3000) + "\n" }
	var masters sync.WaitGroup
	for master, fs := range map[string]vfs.FS{"a": vfs.OS{}, "b": vfs.OS{}, "c": fullDisk{}} {
		masters.Go(func() {
			for i := range batches {
				if err := appendLines(fs, path, []byte(lineOf(master))); err != nil && master != "c" {
					t.Error(err)
				}
				if master == "a" && i == batches/2 {
					if err := os.Rename(path, path+".1"); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	masters.Wait()
	old, _ := os.ReadFile(path + ".1")
	current, _ := os.ReadFile(path)
	counts := map[string]int{}
	for line := range bytes.Lines(append(old, current...)) {
		counts[string(line)]++
	}
	if a, b := counts[lineOf("a")], counts[lineOf("b")]; a != batches || b != batches || counts[torn+"\n"] != 1 || len(counts) != 3 {
		t.Errorf("the files have %d and %d of %d lines, and %d kinds of lines instead of 3", a, b, batches, len(counts))
	}
}
