package repo

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

type layer struct {
	name     string
	closed   bool     // its packages may not import each other; only packages further out connect them
	skips    []string // layers further in that its packages may not import
	packages []string
}

// layers lists the packages from the inside out. A package may import those of layers further in.
var layers = []layer{
	{name: "words", packages: []string{"volume", "cluster"}},
	{name: "basics", packages: []string{
		"volume/base/kernel", "volume/base/iolock", "volume/base/progress", "volume/base/pace", "volume/base/vfs", "volume/base/vnet", "volume/base/trace",
		"volume/base/textfile", "volume/base/bypass", "daemon/s3/data/md5lanes", "cluster/summary", "volume/needle", "volume/erasure",
		"volume/base/membudget", "volume/bulk", "daemon/s3/metadata/positional", "daemon/s3/data/checksum", "daemon/s3/api/s3error",
		"daemon/s3/access/policy", "daemon/s3/access/rights", "daemon/s3/api/s3rules", "daemon/s3/data/seal", "daemon/s3/data/customerkey", "daemon/s3/minio/miniobody",
	}},
	{name: "the metadata of S3", packages: []string{
		"daemon/s3/metadata", "daemon/s3/access/lastuse", "daemon/s3/access/requestlimit",
		"daemon/s3/access/manage", "daemon/s3/minio/miniopolicy",
	}},
	{name: "messages to the owner", packages: []string{"daemon/alerts/channel", "daemon/alerts"}},
	{name: "decisions", packages: []string{
		"cluster/catalog", "cluster/placement", "cluster/topology", "cluster/clock", "cluster/history",
	}},
	{name: "parts of the engine", packages: []string{
		"volume/store/format", "volume/store/index", "volume/store/reader", "volume/store/snapshot", "volume/store/ledger",
		"volume/store/volumedir", "volume/store/foreign", "volume/store/offline", "volume/store/logstream",
	}},
	{name: "engine", packages: []string{"volume/store", "volume/replica"}},
	{name: "parts of the volume role", closed: true, packages: []string{"volume/server/holders", "volume/server/scrub"}},
	{name: "roles", closed: true, packages: []string{"volume/server", "cluster/master", "cluster/leader", "cluster/ring"}},
	{name: "parts of protocols", skips: []string{"decisions", "parts of the engine", "engine", "parts of the volume role", "roles"}, packages: []string{
		"volume/web/access", "volume/web", "volume/web/upload", "volume/chunked", "volume/picture",
		"volume/base/peercall", "volume/volumepb", "cluster/masterpb", "volume/bulk/bulkhttp", "daemon/s3/api/s3request", "daemon/s3/access/queryapi",
		"daemon/s3/upkeep/brake", "daemon/s3/targets/feed", "daemon/s3/access/signature", "daemon/s3/targets/s3client", "daemon/s3/access/issuer", "daemon/s3/console", "daemon/network/admintoken", "daemon/internal/failover",
	}},
	{name: "listings", closed: true, skips: []string{"engine", "parts of the volume role", "roles"}, packages: []string{"volume/lister", "volume/blobpeer"}},
	{name: "parts of S3", closed: true, packages: []string{"daemon/s3/data/blobs", "daemon/s3/upkeep/collector", "daemon/s3/access/audit", "daemon/s3/upkeep/declaration", "daemon/s3/data/keyring"}},
	{name: "operations of S3", skips: []string{"decisions", "parts of the engine", "engine", "parts of the volume role", "roles"}, packages: []string{
		"daemon/s3/api/buckets", "daemon/s3/api/objects", "daemon/s3/admin/s3admin", "daemon/s3/minio/minioadmin",
		"daemon/s3/admin/admincall", "daemon/s3/admin/s3backup",
		"daemon/s3/access/sts", "daemon/s3/access/iam", "daemon/s3/targets/mirror", "daemon/s3/targets/secondsite", "daemon/s3/targets/webhook", "daemon/s3/upkeep/lifecycle", "daemon/s3/access/signin",
	}},
	{name: "edges", closed: true, packages: []string{
		"volume/volumehttp", "volume/volumegrpc", "volume/volumepeer", "cluster/masterhttp", "cluster/mastergrpc",
		"cluster/masterpeer", "cluster/events", "cluster/consensus", "cluster/gossip", "daemon/config", "daemon/config/datadir",
		"daemon/network/internalnet", "daemon/network/lane", "daemon/client", "daemon/cli/probe", "daemon/s3/api",
	}},
	{name: "the group of the metadata", packages: []string{"daemon/s3/metadata/metadb", "daemon/s3/metadata/metagroup"}},
	{name: "parts of a node", closed: true, skips: []string{"parts of the engine", "engine", "parts of the volume role"}, packages: []string{
		"daemon/network/certs", "daemon/network/front", "daemon/masterrole", "daemon/s3/metadata/metarole",
	}},
	{name: "the disks of a host", packages: []string{"daemon/disks/diskset"}},
	{name: "checks of a host", packages: []string{"daemon/cli/doctor"}},
	{name: "the process", closed: true, packages: []string{"daemon", "daemon/config/weedflags"}},
	{name: "several processes", packages: []string{"daemon/disks/supervisor"}},
	{name: "what backups build on", closed: true, skips: node, packages: []string{"daemon/cli/admin", "daemon/backup", "daemon/backup/bucket"}},
	{name: "backups", closed: true, skips: node, packages: []string{"daemon/backup/backuprun", "daemon/backup/restore", "daemon/backup/salvage"}},
	{name: "imports", skips: node, packages: []string{"daemon/s3/s3import/minioiam", "daemon/s3/s3import", "daemon/s3/s3import/accesscheck"}},
	{name: "parts of commands", skips: node, packages: []string{"daemon/cli/command", "daemon/cli/filelist"}},
	{name: "groups of commands", closed: true, skips: node, packages: []string{
		"daemon/cli/transfer", "daemon/cli/operator", "daemon/cli/volumecmd", "daemon/cli/backupcmd", "daemon/s3/admin/s3cmd",
	}},
	{name: "commands that run others", packages: []string{"daemon/cli/fix"}},
	{name: "the command line", packages: []string{"daemon/cli"}},
	{name: "programs", closed: true, packages: []string{"daemon/weedd", "daemon/network/cabundle", "volume/volumepb/generate"}},
	{name: "for tests", packages: []string{
		"volume/base/vfs/faultfs", "volume/base/vfs/harddisk", "volume/base/vnet/faultnet", "volume/base/testkit", "volume/volumetest",
		"volume/volumetest/replay", "cluster/master/mastertest", "daemon/client/clienttest", "daemon/cli/clitest", "ansible/lab",
		"daemon/tests/apidocs", "daemon/tests/bench", "daemon/tests/copysim", "daemon/tests/daemontest",
		"daemon/tests/drill", "daemon/tests/e2e", "daemon/tests/goapi", "daemon/tests/helm", "daemon/tests/interop",
		"daemon/tests/mastersim", "daemon/tests/repo", "daemon/tests/warnings", "daemon/s3/metadata/metatest",
		"daemon/s3/data/blobs/blobstest", "daemon/backup/bucket/buckettest", "daemon/s3/access/issuer/issuertest", "daemon/tests/scale",
		"daemon/alerts/alertstest",
	}},
}

// node lists the layers that make a running node.
var node = []string{"parts of a node", "checks of a host", "the process", "several processes"}

// owners maps libraries that shape the code around them to the packages that may import
// them.
var owners = map[string][]string{
	"github.com/hashicorp/raft":           {"cluster/consensus"},
	"github.com/hashicorp/raft-boltdb/v2": {"cluster/consensus"},
	"go.etcd.io/bbolt":                    {"cluster/consensus"},
	"github.com/cockroachdb/pebble/v2":    {"daemon/s3/metadata/metadb"},
	"github.com/hashicorp/memberlist":     {"cluster/gossip"},
	"github.com/klauspost/reedsolomon":    {"volume/erasure"},
	"github.com/wneessen/go-mail":         {"daemon/alerts/channel"},
	"github.com/spf13/viper":              {"daemon/config"},
	"github.com/pelletier/go-toml/v2":     {"daemon/config", "daemon/config/weedflags"},
	"github.com/coreos/go-systemd/v22":    {"daemon", "daemon/disks/supervisor"},
	"github.com/julienschmidt/httprouter": {"cluster/masterhttp", "volume/volumehttp", "daemon/tests/bench"},
	"github.com/golang-jwt/jwt/v5":        {"volume/web/access"},
	"github.com/hanwen/go-fuse/v2":        {"volume/base/vfs/harddisk"},
	"golang.org/x/image":                  {"volume/picture"},
	"go.opentelemetry.io/otel":            {"volume/base/trace"},
	"github.com/spf13/cobra": {
		"daemon/cli", "daemon/cli/command", "daemon/cli/transfer", "daemon/cli/operator", "daemon/cli/volumecmd", "daemon/cli/backupcmd", "daemon/cli/clitest",
		"daemon/s3/admin/s3cmd",
	},
	"google.golang.org/grpc": {
		"volume/base/peercall", "volume/volumepeer", "cluster/masterpeer", "daemon/network/internalnet",
		"volume/volumepb", "volume/volumegrpc", "cluster/masterpb", "cluster/mastergrpc", "daemon/network/front",
		"daemon/masterrole", "daemon/cli/doctor", "daemon", "daemon/tests/daemontest", "daemon/s3/metadata/metagroup", "daemon/s3/metadata/metarole",
		"daemon/tests/scale",
	},
}

// silent packages only hold types and decisions. The same input gives the same output, so
// they can be fuzzed, simulated and replayed.
var silent = []string{"volume", "cluster", "cluster/catalog", "cluster/placement", "cluster/topology", "cluster/summary", "volume/needle", "daemon/s3/access/rights"}

// loud packages of the standard library access the outside world.
var loud = []string{"net", "net/http", "os", "os/exec", "syscall", "log", "log/slog"}

type goPackage struct {
	ImportPath     string
	Dir            string
	GoFiles        []string // without its tests
	IgnoredGoFiles []string // for other systems or build tags, with tests
	Imports        []string // without imports of its tests
}

var goList = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "list", "-tags", "e2e", "-json=ImportPath,Dir,GoFiles,IgnoredGoFiles,Imports", "weedd/...").Output()
})

func listPackages(t *testing.T) (packages []goPackage) {
	t.Helper()
	out, err := goList()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		t.Fatalf("go list: %v\n%s", err, exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return packages
		} else if err != nil {
			t.Fatal(err)
		}
		p.ImportPath = strings.TrimPrefix(p.ImportPath, "weedd/")
		packages = append(packages, p)
	}
}

// layerOf returns the index of a package's layer, -1 for none.
func layerOf(path string) int {
	return slices.IndexFunc(layers, func(l layer) bool { return slices.Contains(l.packages, path) })
}

// mayImport reports whether packages of the layer from may import those of the layer to.
func mayImport(from, to int) bool {
	if to == from {
		return !layers[from].closed
	}
	return to < from && !slices.Contains(layers[from].skips, layers[to].name)
}

func TestImportsRunFromTheEdgesInwards(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		from := layerOf(p.ImportPath)
		if from < 0 {
			t.Errorf("%s is in no layer of this test; put it where it belongs", p.ImportPath)
			continue
		}
		for _, path := range p.Imports {
			path, ours := strings.CutPrefix(path, "weedd/")
			if !ours {
				checkLibrary(t, p.ImportPath, path)
				continue
			}
			to := layerOf(path)
			if to >= 0 && !mayImport(from, to) {
				t.Errorf("%s (%s) imports %s (%s)", p.ImportPath, layers[from].name, path, layers[to].name)
			}
			if tree(p.ImportPath) < tree(path) {
				t.Errorf("%s imports %s: volume/ knows no cluster/, and neither knows daemon/", p.ImportPath, path)
			}
		}
	}
}

// tree returns the rank of a package's tree: volume below cluster below daemon.
func tree(path string) int {
	root, _, _ := strings.Cut(path, "/")
	return slices.Index([]string{"volume", "cluster", "daemon"}, root)
}

func checkLibrary(t *testing.T, from, path string) {
	t.Helper()
	if slices.Contains(silent, from) && (slices.Contains(loud, path) || strings.Contains(path, ".")) {
		t.Errorf("%s imports %s, and should neither see the world nor need others' code", from, path)
	}
	owner, longest := []string(nil), ""
	for library, o := range owners {
		if isIn(library, path) && len(library) > len(longest) {
			owner, longest = o, library
		}
	}
	if longest != "" && !slices.Contains(owner, from) {
		t.Errorf("%s imports %s, which only %s should know", from, path, strings.Join(owner, ", "))
	}
}

// A name that is left over in the tables above would allow more than is meant, or forbid nothing.
func TestLayersAndOwnersNameWhatExists(t *testing.T) {
	t.Parallel()
	imports := map[string][]string{}
	for _, p := range listPackages(t) {
		imports[p.ImportPath] = p.Imports
	}
	for i, l := range layers {
		for _, path := range l.packages {
			if _, ok := imports[path]; !ok {
				t.Errorf("the layer %q has %s, which is no package", l.name, path)
			}
		}
		for _, name := range l.skips {
			if !slices.ContainsFunc(layers[:i], func(inner layer) bool { return inner.name == name }) {
				t.Errorf("the layer %q skips %q, which is no layer further in", l.name, name)
			}
		}
	}
	for library, paths := range owners {
		for _, path := range paths {
			if !slices.ContainsFunc(imports[path], func(imported string) bool { return isIn(library, imported) }) {
				t.Errorf("%s no longer imports %s; remove it from the owners", path, library)
			}
		}
	}
}

// isIn reports whether the package path belongs to a library.
func isIn(library, path string) bool {
	return path == library || strings.HasPrefix(path, library+"/")
}
