package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/backup/bucket"
	"weedd/daemon/cli/command"
	"weedd/volume/base/vfs"
)

// placeHelp is in the help of each command that takes a backup.
const placeHelp = `DIR is a directory, or a bucket at any S3 provider, as https://HOST/BUCKET or
https://HOST/BUCKET/PREFIX. "weedd backup --help" says more on that, and on --age-key.`

// place is where backups are kept: a directory or a bucket.
type place struct {
	name   string // as the user has spelled it
	keys   []*backup.Key
	bucket *bucket.Options // nil for a directory
	fs     vfs.FS          // for a bucket, connect sets it
}

// parsePlace checks the name, and reads the files that the flags name. Its errors are those of usage.
func parsePlace(env command.Env, name string, flags command.BackupFlags) (*place, error) {
	keys, err := readKeys(flags.AgeKey)
	if err != nil {
		return nil, command.UsageError("--age-key: %w", err)
	}
	if !addressPattern.MatchString(name) {
		if flags.Credentials != "" || flags.CA != "" {
			return nil, command.UsageError("--credentials and --ca are for a bucket, such as https://HOST/BUCKET, and %s names a directory", name)
		}
		return &place{name: name, keys: keys, fs: env.FS}, nil
	}
	o, err := bucketOptions(env, name, flags)
	if err != nil {
		return nil, command.WithExitCode(command.ExitUsage, err)
	}
	return &place{name: name, keys: keys, bucket: &o}, nil
}

// connect connects to a bucket, and writes nothing. The caller must call Close.
func (p *place) connect(ctx context.Context, notices io.Writer) error {
	if p.bucket == nil {
		return nil
	}
	p.bucket.Notice = func(line string) { fmt.Fprintln(notices, line) }
	fs, err := bucket.Open(ctx, *p.bucket)
	if err != nil {
		return command.EscapeError(err)
	}
	p.fs = fs
	return nil
}

// openDir opens a backup for reading. The caller must close the place.
func openDir(ctx context.Context, name string, flags command.BackupFlags) (*backup.Dir, *place, error) {
	env := command.EnvOf(ctx)
	p, err := parsePlace(env, name, flags)
	if err == nil {
		err = p.connect(ctx, env.Stderr)
	}
	if err != nil {
		return nil, nil, err
	}
	dir, err := backup.Open(p.fs, p.name, p.keys...)
	if err != nil {
		p.Close()
		return nil, nil, err
	}
	return dir, p, nil
}

func (p *place) Close() {
	if fs, connected := p.fs.(*bucket.FS); connected {
		fs.Close()
	}
}

// String says where the place is to somebody on another host.
func (p *place) String() string {
	if p.bucket != nil {
		return command.EscapeLine(p.name)
	}
	host, _ := os.Hostname()
	path, _ := filepath.Abs(p.name)
	return command.EscapeLine(host + ":" + cmp.Or(path, p.name))
}

func (p *place) hasBackups() bool {
	_, err := backup.Open(p.fs, p.name, p.keys...)
	return err == nil
}

// mayLackMount reports whether the directory, which must exist, is on the system disk. A relative path and
// a temporary directory do not count, because no disk for backups is expected there.
func (p *place) mayLackMount() bool {
	isBelow := func(dir string) bool { return strings.HasPrefix(p.name, filepath.Clean(dir)+"/") }
	if _, isHosts := p.fs.(vfs.OS); !isHosts || !filepath.IsAbs(p.name) || isBelow("/tmp") || isBelow("/var/tmp") || isBelow(os.TempDir()) {
		return false
	}
	mount, err := vfs.MountOf(p.name)
	root, rootErr := vfs.MountOf("/")
	return err == nil && rootErr == nil && root.Point != "" && mount.IsSameFileSystem(root)
}

// awaitLock calls lock. If that takes more than five seconds, it tells the user what it waits for.
func (p *place) awaitLock(ctx context.Context, notices io.Writer, lock func() (*backup.Session, error)) (*backup.Session, error) {
	if p.bucket != nil { // it says so itself
		if err := claimSpool(command.EnvOf(ctx)); err != nil {
			return nil, err
		}
		return lock()
	}
	noticed := make(chan struct{})
	notice := time.AfterFunc(5*time.Second, func() {
		defer close(noticed)
		fmt.Fprintf(notices, "waiting for the directory; after a backup or prune that did not end properly, that takes %v\n", backup.LeaseTimeout)
	})
	session, err := lock()
	if !notice.Stop() {
		<-noticed
	}
	return session, err
}

// spoolOf returns the directory in which files wait for their upload. It is the same for each run, so
// that the next one clears up after one that was killed. /tmp is often in memory.
func spoolOf(env command.Env) string {
	return filepath.Join(cmp.Or(env.Getenv("TMPDIR"), "/var/tmp"), fmt.Sprint("weedd-spool-", os.Geteuid()))
}

// claimSpool makes the spool, and refuses one that another user has put in its place.
func claimSpool(env command.Env) error {
	spool := spoolOf(env)
	if err := vfs.Private(env.FS).Mkdir(spool); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("a backup in a bucket needs a spool; set TMPDIR to a directory for it: %w", err)
	}
	info, err := os.Lstat(spool)
	if err == nil && (!info.IsDir() || info.Sys().(*syscall.Stat_t).Uid != uint32(os.Geteuid())) {
		return fmt.Errorf("the spool %s is not a directory of this user; remove it, or set TMPDIR to another place", spool)
	}
	return nil
}

func readKeys(path string) ([]*backup.Key, error) {
	if path == "" {
		return nil, nil
	}
	if strings.Contains(path, "AGE-SECRET-KEY-") { // the error of opening it would print it
		return nil, errors.New("give the name of the key's file, not the key")
	}
	text, err := command.ReadSecret(path)
	if err != nil {
		return nil, err
	}
	keys, err := backup.ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s must have a secret key without a passphrase, as age-keygen -o FILE writes it: %w", path, err)
	}
	return keys, nil
}
