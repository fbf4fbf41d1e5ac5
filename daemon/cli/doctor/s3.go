package doctor

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/textfile"
	"weedd/volume/base/vfs"
)

// Metadata is the directory with the metadata of S3. The zero value means that there is none.
type Metadata struct {
	Path string      `json:"path,omitempty"`
	Mode fs.FileMode `json:"mode,omitempty"`
	Size uint64      `json:"size,omitempty"` // 0 if this user may not read it
	Free uint64      `json:"free,omitempty"`
}

// usesS3 reports whether the node has metadata, or will. A master keeps it even without the section.
func (f Facts) usesS3() bool { return f.S3 || f.Metadata.Path != "" }

// metadataFiles is how many files the metadata may keep open.
const metadataFiles = 1000

func checkS3(f Facts, found *findings) {
	for _, d := range f.Dirs {
		if d.Home && d.Link != "" && f.usesS3() {
			found.fail(fmt.Sprintf("files in %s cannot have hard links, which the metadata of S3 needs: %s", d.Path, d.Link), "use another file system, such as ext4 or xfs")
		}
	}
	n := f.Metadata
	keepsNoModes := slices.ContainsFunc(f.Dirs, func(d Dir) bool { return d.Home && d.Public }) // another check says so
	if n.Mode&0o077 != 0 && !keepsNoModes {
		found.warn(fmt.Sprintf("%s has the secrets of S3's keys, and is open to other users (mode %04o)", n.Path, n.Mode), "chmod 700 "+volume.ShellQuote(n.Path))
	}
	if n.Free < n.Size {
		found.warn(fmt.Sprintf("%s takes %s, and %s are free: a master that is far behind needs room for a second copy of the metadata", n.Path, formatSize(int64(n.Size)), formatSize(int64(n.Free))),
			"free some space, or enlarge that disk; directories there with .aside- or .damaged- in their names are no longer in use")
	}
	for _, host := range f.Uncertified {
		found.warn(fmt.Sprintf("the certificate in [tls] is not valid for %s, which s3.domains asks for: clients that use that name refuse it", host), "get a certificate that also names "+host)
	}
}

// InspectMetadata gathers the facts about the directory of the metadata. It hangs if the disk does.
func InspectMetadata(path string) Metadata {
	info, err := os.Stat(path)
	if err != nil {
		return Metadata{}
	}
	n := Metadata{Path: path, Mode: info.Mode().Perm()}
	room, err := vfs.OS{}.Space(path)
	if err != nil {
		return n
	}
	n.Free = room.Free
	counted := map[uint64]bool{} // a checkpoint shares its files with the rows
	_ = filepath.WalkDir(path+"/", func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil // files come and go
		}
		if info, err := e.Info(); err == nil {
			if st, ok := info.Sys().(*syscall.Stat_t); ok && !counted[st.Ino] {
				counted[st.Ino] = true
				n.Size += uint64(info.Size())
			}
		}
		return nil
	})
	return n
}

// uncertifiedHosts returns the host names of the domains for which the first certificate in a file is
// not valid. It returns none if the file cannot be read.
func uncertifiedHosts(certFile string, domains []string) (hosts []string) {
	chain, err := textfile.ReadCertificates(certFile)
	if err != nil {
		return nil
	}
	for _, domain := range domains {
		if chain[0].VerifyHostname(domain) != nil {
			hosts = append(hosts, domain)
		}
		if chain[0].VerifyHostname("any-bucket."+domain) != nil {
			hosts = append(hosts, "*."+domain)
		}
	}
	return hosts
}
