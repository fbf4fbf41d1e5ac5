package daemontest_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// statusDesk is an operator's command line next to a cluster.
type statusDesk struct {
	*daemontest.Cluster
	files map[string][]byte
}

func statusSettings(_ int, c *config.Config) {
	c.Master.VolumeSizeLimit, c.Master.WritableVolumes, c.Master.Balance = 4*config.MiB, 1, config.Hours{Off: true}
}

// The operator reads the status, and types what it says into the real commands.
func TestTheStatusLeadsOutOfTrouble(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(*statusDesk){
		"a dead follower is replaced":     (*statusDesk).deadFollower,
		"a host is wiped":                 (*statusDesk).wiped,
		"a host loses its data directory": (*statusDesk).dataLost,
		"a planned stop and a power cut":  (*statusDesk).powerCut,
		"single copies and a bad record":  (*statusDesk).singleCopies,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Run(t, func(t *testing.T) {
				d := &statusDesk{daemontest.Start(t, 3, statusSettings), map[string][]byte{}}
				story(d)
				d.readsAll()
			})
		})
	}
}

// run runs a weedd command, which asks the leader.
func (d *statusDesk) run(line string) (output string, exitCode int) {
	ctx, cancel := context.WithTimeout(d.T.Context(), 90*time.Second)
	defer cancel()
	args := strings.Fields(line)[1:]
	if args[0] != "volume" {
		args = append(args, "--master", d.Leader().Self.MasterHTTP)
	}
	out := daemontest.Command(ctx, cli.Env{Dial: d.Dial}, args...)
	return out.Text(), out.Exit
}

// types runs commands that must succeed.
func (d *statusDesk) types(lines ...string) {
	d.T.Helper()
	for _, line := range lines {
		if out, code := d.run(line); code != 0 {
			d.T.Fatalf("%s: exit code %d\n%s", line, code, out)
		}
	}
}

// shows waits until a command prints all the texts, and returns its exit code.
func (d *statusDesk) shows(line string, texts ...string) (exitCode int) {
	d.T.Helper()
	d.Await(fmt.Sprintf("%s shows %q", line, texts), func() error {
		var out string
		out, exitCode = d.run(line)
		if !hasAll(out, texts) {
			return fmt.Errorf("it shows\n%s", out)
		}
		return nil
	})
	return exitCode
}

// problem waits for a problem whose command begins so.
func (d *statusDesk) problem(command string) cluster.ViewProblem {
	d.T.Helper()
	return d.AwaitProblem("with the command "+command, func(p cluster.ViewProblem) bool { return strings.HasPrefix(p.Command, command) })
}

func (d *statusDesk) put(query string, size int) (fid string, id volume.ID) {
	d.T.Helper()
	data := bytes.Repeat(fmt.Appendf(nil, "%8d", len(d.files)), size/8)
	fid = d.Nodes[0].MustSubmit(query, data)
	d.files[fid] = data
	parsed, err := volume.ParseFileID(fid)
	if err != nil {
		d.T.Fatal(err)
	}
	return fid, parsed.Volume
}

func (d *statusDesk) readsAll() {
	d.T.Helper()
	for fid, data := range d.files {
		d.Await("reading "+fid, func() error {
			if got, err := d.Leader().Read(fid); err != nil || !bytes.Equal(got, data) {
				return fmt.Errorf("%d bytes, %v", len(got), err)
			}
			return nil
		})
	}
}

// fill stores a volume in shards, and one with a copy on each host.
func (d *statusDesk) fill() {
	d.T.Helper()
	var id volume.ID
	for in := map[volume.ID]int{}; in[id] < 26; in[id]++ { // smaller volumes would save nothing as shards
		_, id = d.put("replication=001&collection=cold", 128<<10)
	}
	d.OrderShards(id)
	d.Await("it is only in shards", func() error {
		v, err := d.View()
		for _, vol := range v.Volumes {
			whole := slices.ContainsFunc(vol.Copies, func(c cluster.ViewCopy) bool { return c.Report == nil || c.Report.Whole != 0 })
			if c := vol.Entry.Coding; c != nil && c.Stage == volume.CodingDone && !whole {
				return nil
			}
		}
		return fmt.Errorf("%+v, %v", v.Coding, err)
	})
	d.put("replication=002&collection=hot", 1000)
	d.AwaitWhole()
}

func (d *statusDesk) follower() *daemontest.Node {
	leader := d.Leader()
	return d.Nodes[slices.IndexFunc(d.Nodes, func(n *daemontest.Node) bool { return n != leader })]
}

func (d *statusDesk) deadFollower() {
	d.fill()
	dead := d.follower()
	dead.Kill()
	d.shows("weedd status", "on servers that are down; repair waits")
	d.shows("weedd master remove "+dead.Self.MasterHTTP, "was removed")
	d.types("weedd drain " + dead.Self.VolumeHTTP)
	d.shows("weedd status", "cannot be moved", "add a volume server")
	d.Add(3, statusSettings)
	d.types("weedd drain --wait "+dead.Self.VolumeHTTP, "weedd status --whole --wait 60s")
}

// comesBackNew restarts a killed node without its data directory.
func (d *statusDesk) comesBackNew(n *daemontest.Node) {
	d.Expect(warnings.RaftStateLost...)
	removeAll(d.T, n.Config.Data)
	n.Config.Gossip.Join = []string{d.Leader().Self.Gossip}
	n.Start()
}

func (d *statusDesk) wiped() {
	d.fill()
	n := d.follower()
	n.Kill()
	removeAll(d.T, n.Config.Volume.Disks[0].Path)
	d.comesBackNew(n)
	d.shows("weedd events", "has come back as a new node")
	d.types("weedd status --whole --wait 60s")
}

func (d *statusDesk) dataLost() {
	d.fill()
	_, id := d.put("replication=000&collection=single", 1000)
	v := d.AwaitWhole()
	e := v.Volumes[slices.IndexFunc(v.Volumes, func(vol cluster.ViewVolume) bool { return vol.Entry.Volume == id })].Entry
	n := d.Nodes[slices.IndexFunc(d.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == e.Primary })]
	d.Expect("operator promoted a copy", "copy set aside")
	n.Kill()
	d.comesBackNew(n)
	p := d.problem(fmt.Sprintf("weedd promote %d ", id))
	if out, code := d.run(p.Command); code == 0 || !strings.Contains(p.First, "--yes") {
		d.T.Fatalf("%+v asks for nothing: %s", p, out)
	}
	d.types(p.Command+" --yes", "weedd status --whole --wait 60s")
}

func (d *statusDesk) powerCut() {
	d.put("replication=002&collection=docs", 1000)
	gone := d.follower()
	gone.Stop()
	if code := d.shows("weedd status", "volume server "+gone.Self.VolumeHTTP+" is down after a planned stop"); code != 1 {
		d.T.Errorf("the status exits with %d", code)
	}
	d.shows("weedd events", gone.Self.VolumeHTTP+" was stopped as planned")
	rest := slices.DeleteFunc(slices.Clone(d.Nodes), func(n *daemontest.Node) bool { return n == gone })
	for _, n := range rest {
		n.Kill()
	}
	for _, n := range rest {
		n.Start()
	}
	d.shows("weedd status", "volume server "+gone.Self.VolumeHTTP+" is down", "master "+gone.Self.MasterHTTP+" is down")
	d.types("weedd replication docs 001")
	if out, _ := d.run("weedd status"); strings.Contains(out, "upgrade") {
		d.T.Errorf("the status asks for an upgrade:\n%s", out)
	}
}

func (d *statusDesk) singleCopies() {
	fid, id := d.put("replication=000", 8000)
	paths := daemontest.Glob(id.String()+".dat", d.Nodes...)
	if len(paths) != 1 {
		d.T.Fatalf("the copies of volume %d: %q", id, paths)
	}
	d.Expect(warnings.RecordDamaged...)
	d.Expect("request failed")
	f, err := os.OpenFile(paths[0], os.O_WRONLY, 0)
	if err != nil {
		d.T.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("rot"), 60); err != nil {
		d.T.Fatal(err)
	}
	_, _ = d.Nodes[0].Read(fid) // finds the damage
	p := d.problem("weedd rm " + fid)
	d.types(p.Command, "weedd status --wait 20s")
	if status, answer, err := d.Nodes[0].Do(http.MethodGet, "/"+fid, nil); err != nil || status != http.StatusNotFound {
		d.T.Errorf("read the deleted file: %d %s, %v", status, answer, err)
	}
	delete(d.files, fid)

	d.put("replication=000&collection=docs", 1000)
	p = d.problem("weedd replication docs ") // an older report may still count the deleted file
	d.types("weedd status --whole --wait 60s", p.Command)
	d.Await("the warning ends", func() error {
		if v, err := d.View(); err != nil || len(v.Problems) > 0 {
			return fmt.Errorf("%+v, %v", v.Problems, err)
		}
		return nil
	})
}
