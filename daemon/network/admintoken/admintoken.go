// Package admintoken is the admin's credential in a store with S3 alone: its file, and how a command
// finds it and gives it to nobody but a node that has it already.
//
// A command that is refused sends a challenge to /healthz. The node answers with the path of its file, and
// with a proof: an HMAC, keyed with the token, of the challenge and of the connection. The command tries the
// files that it can read, and repeats the challenge on each connection on which it sends the token. Because
// the proof names its connection, a stranger cannot fetch one from a real node and pass it on.
package admintoken

import (
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"weedd/volume/base/textfile"
	"weedd/volume/base/vfs"
)

// FileName is the name of every file in which commands look for the token.
const FileName = "admin.token"

// Variable names a file with a token that commands send without a proof. Names with WEEDD_ belong to the daemon.
const Variable = "WEED_ADMIN_TOKEN_FILE"

// KeyVariable names a file with the cluster key, from which a command derives the token. It serves where no
// node has written one, as in the pod of a backup.
const KeyVariable = "WEED_CLUSTER_KEY_FILE"

// usualFiles are those of systemd's units, and the copy on a host without a node.
var usualFiles = []string{"/run/weedd/" + FileName, "/run/weedd-*/" + FileName, "/etc/weedd/" + FileName}

const prefix = "weedd-admin-"

var form = regexp.MustCompile("^" + prefix + "[0-9a-f]{64}$")

// New returns the token for a secret of 32 bytes.
func New(secret []byte) string { return prefix + hex.EncodeToString(secret) }

// IsToken reports whether text has the form of a token.
func IsToken(text string) bool { return form.MatchString(text) }

// Write replaces the file at path with one that only this user can read.
func Write(path, token string) error {
	_ = os.Remove(path + ".tmp") // vfs.Replace would keep the mode of either file, and somebody may have widened that
	if err := os.Chmod(path, 0o600); err != nil {
		_ = os.Remove(path) // on a file system without modes, the old token must still go
	}
	err := vfs.Replace(vfs.Private(vfs.OS{}), path, []byte(token+"\n"))
	if err != nil || !slices.Contains(findUsualFiles(), path) {
		return err
	}
	return vfs.Replace(vfs.Private(vfs.OS{}), path+hostSuffix, []byte(thisHost()))
}

// hostSuffix ends the name of the file in which a node notes thisHost. In a container, a unit that has its own
// /proc sees another boot id than commands do.
const hostSuffix = ".host"

// notedHosts returns what the nodes of this host have noted. It reads no file that a server names: with
// that, a local user could pass on the proof of another host.
func notedHosts() (hosts []string) {
	for _, path := range findUsualFiles() {
		if host, err := os.ReadFile(path + hostSuffix); err == nil {
			hosts = append(hosts, string(host))
		}
	}
	return hosts
}

func findUsualFiles() (paths []string) {
	for _, pattern := range usualFiles {
		found, _ := filepath.Glob(pattern) // the patterns are valid
		paths = append(paths, found...)
	}
	return paths
}

// CheckPrivate returns a warning if other users can read the token in a file, as on a file system without modes.
func CheckPrivate(path string) string {
	var who string
	switch f := readFile(path); {
	case f.isPublic:
		who = "every user of this host"
	case f.isShared:
		who = "every member of the file's group"
	default:
		return ""
	}
	return fmt.Sprintf("%s can read the admin's token in %s, and so be an admin; %s; "+
		"if the store has no cluster key, then delete that file while weedd is stopped, to get a new token",
		who, path, vfs.HowToMakePrivate(path, nil, 0o600))
}

// Read returns the token in a file, and the file's owner. It returns "" if it cannot read one, or if every user can.
func Read(path string) (token string, owner int) {
	f := readFile(path)
	if f.isPublic {
		return "", 0
	}
	return f.token, f.owner
}

// A foundFile is a file that may have a token.
type foundFile struct {
	path, token string
	owner       int
	isPublic    bool // every user can read or change it
	isShared    bool // its group can read it
}

// readFile returns the zero value if it cannot read a token.
func readFile(path string) foundFile {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return foundFile{}
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return foundFile{}
	}
	data, _ := io.ReadAll(io.LimitReader(file, 1<<10))
	token := strings.TrimSpace(string(textfile.Normalize(data)))
	if !IsToken(token) {
		return foundFile{}
	}
	owner, mode := int(info.Sys().(*syscall.Stat_t).Uid), info.Mode().Perm()
	return foundFile{path: path, token: token, owner: owner, isPublic: mode&0o007 != 0, isShared: mode&0o040 != 0}
}

// candidates returns the files with tokens that this user can read: the usual ones, and the one that a server has named.
//
// Any local user can run a server that names a token file of their own, and proves that token. With HTTPS, the proof
// replaces the check of the certificate, so that user could pose as a node. Therefore, with strict, the named file must
// belong to this user or to root.
func candidates(named string, strict bool) (files []foundFile) {
	for _, path := range findUsualFiles() {
		if f := readFile(path); f.token != "" {
			files = append(files, f)
		}
	}
	if info, err := os.Lstat(named); err != nil || !info.Mode().IsRegular() || filepath.Base(named) != FileName {
		return files
	}
	f := readFile(named)
	if f.token != "" && (!strict || f.owner == 0 || f.owner == os.Geteuid()) {
		files = append(files, f)
	}
	return files
}
