package vfs

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Not parallel: it changes the limit of the process.
func TestSyncDirWaitsForADescriptor(t *testing.T) {
	dir := t.TempDir()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	set := func(to syscall.Rlimit) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &to); err != nil {
			t.Error(err)
		}
	}
	defer set(limit)
	set(syscall.Rlimit{Max: limit.Max})
	synctest.Test(t, func(t *testing.T) {
		if err := (OS{}).SyncDir(dir); !NoDescriptors(err) {
			t.Errorf("without a descriptor: %v", err)
		}
		defer time.AfterFunc(descriptorWait/2, func() { set(limit) }).Stop()
		if err := (OS{}).SyncDir(dir); err != nil {
			t.Errorf("with one that comes late: %v", err)
		}
	})
}
