//go:build e2e

package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// TestProcedures follows the procedures of README.md that TestOperators leaves out, with
// the commands as they stand there. CI does not run it; "make host-procedures" does.
func TestProcedures(t *testing.T) {
	tell(t, []part{
		{"a first rollout gives a healthy cluster within five minutes", (*story).firstRollout, nil},
		{"a volume goes into shards", (*story).shards, nil},
		{"S3 is turned on, and costs no request", (*story).turnOnS3, restarted},
		{"a package that is too old is refused before anything is changed", (*story).tooOld, nil},
		{"all masters lose their state", (*story).lostState, slices.Concat(warnings.AllStopped, warnings.StateLost)},
		{"a host comes back at its address with empty disks", (*story).wipedHost, hostLost},
		{"all disks are full, and space is freed", (*story).fullDisks, warnings.DiskTrouble},
		{"a disk that works is replaced", (*story).drainedDisk, slices.Concat(warnings.Stopped, warnings.DiskGone)},
		{"a dead disk is replaced", (*story).deadDisk, diskLost},
		{"a host gets another address", (*story).otherAddress, warnings.Partitioned},
		{"two of three hosts are lost", (*story).lostQuorum, hostLost},
	})
}

// TestDecommission adds a host and removes another. "make host-procedures" runs it, too.
func TestDecommission(t *testing.T) {
	tell(t, []part{
		{"a first rollout gives a healthy cluster within five minutes", (*story).firstRolloutWithS3, nil},
		{"a volume goes into shards", (*story).shards, nil},
		{"a follower's host is lost, and replaced by one at another address", (*story).replace, powerLost},
		{"a host joins, and another one leaves", (*story).decommission, warnings.Stopped},
		{"a second run changes nothing", (*story).secondRun, nil},
	})
}

// coldVolume is the files of a volume in shards.
type coldVolume struct {
	files   kept
	deleted string // the id of a file
}

// checkCold reads the files of the volume in shards, if there is one, at every address.
func (x *story) checkCold() {
	x.t.Helper()
	if x.cold == nil {
		return
	}
	for _, at := range ports("8080") {
		for fid, want := range x.cold.files {
			if code, b, err := attempt("GET", "http://"+at+"/"+fid, "", nil); err != nil || code != http.StatusOK || !bytes.Equal(b, want) {
				x.t.Errorf("%s, which is in shards, at %s: %d, %d bytes of %d, %v", fid, at, code, len(b), len(want), err)
			}
		}
		if code, _, err := attempt("GET", "http://"+at+"/"+x.cold.deleted, "", nil); err != nil || code != http.StatusNotFound {
			x.t.Errorf("%s, which was deleted from shards, at %s: %d, %v", x.cold.deleted, at, code, err)
		}
	}
}

// shards fills a volume, has it erasure-coded, and deletes one of its files. Every later
// part of the story checks these files.
func (x *story) shards() {
	cold := &coldVolume{files: kept{}}
	var assigned struct{ Fid, URL string }
	if err := getJSON("http://"+masters()[0]+"/dir/assign?collection=cold&count=8", &assigned); err != nil {
		x.t.Fatal(err)
	}
	var fid string
	for i := range 8 { // just under two rows of 4+2 shards, so that these save space
		data := make([]byte, 1_000_000)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(data)
		fid = assigned.Fid
		if i > 0 {
			fid += fmt.Sprint("_", i)
		}
		if code, body, err := attempt("PUT", "http://"+assigned.URL+"/"+fid, "application/octet-stream", data); err != nil || code != http.StatusCreated {
			x.t.Fatalf("an upload with nothing wrong: %d %s %v", code, body, err)
		}
		cold.files[fid] = data
	}
	id, _, _ := strings.Cut(fid, ",")
	x.eventually(10*time.Second, "weedd code takes the volume", func() error { // the leader may not know its size yet
		if out, err := labCommand("exec", hosts[0], "weedd", "code", id); err != nil {
			return errors.New(out)
		}
		return nil
	})
	x.eventually(time.Minute, "the volume is in shards", func() error {
		v, err := x.view(0)
		if err == nil && v.Coding.Coded.Volumes == 0 {
			err = fmt.Errorf("%+v", v.Coding)
		}
		return err
	})
	if code, body, err := attempt("DELETE", "http://"+ports("8080")[0]+"/"+fid, "", nil); err != nil || code != http.StatusAccepted {
		x.t.Fatalf("a deletion with nothing wrong: %d %s %v", code, body, err)
	}
	delete(cold.files, fid)
	cold.deleted = fid
	x.cold = cold
}

// typed runs a command line in a root shell on a host.
func (x *story) typed(host, line string, args ...any) string {
	x.t.Helper()
	return x.lab("exec", host, "bash", "-c", fmt.Sprintf(line, args...))
}

// twoDisks gives every host a second directory, on its system disk. Three hosts with 4+2
// shards have no other place for the shards of a disk.
func (x *story) twoDisks() {
	x.extra = []string{"-e", "@" + x.labVars(map[string]any{"weedd_disks": []map[string]string{
		{"path": "/srv/data/weedd", "mount": "/srv/data"}, {"path": "/var/lib/weedd/second"}}})}
	x.mustPlay("site.yml")
}

// fullDisks frees space in the three ways that "Full disks" names.
func (x *story) fullDisks() {
	bulk := make([]byte, 20<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(bulk)
	upload := func() (int, []byte, error) {
		return attempt("POST", "http://"+masters()[0]+"/submit?collection=bulk", "application/octet-stream", bulk)
	}
	var stored struct{ Fid string }
	if code, body, err := upload(); err != nil || code != http.StatusCreated || json.Unmarshal(body, &stored) != nil {
		x.t.Fatalf("an upload with nothing wrong: %d %s %v", code, body, err)
	}
	for i, h := range hosts {
		x.lab("full", h)
		x.fenced(map[string]int{"FIRST": i, "SECOND": 0})
	}
	if code, body, err := upload(); err != nil || code != http.StatusInsufficientStorage {
		x.t.Errorf("an upload to full disks: %d %s %v", code, body, err)
	}
	if out, _ := labCommand("exec", hosts[0], "weedd", "status"); !strings.Contains(out, "full") {
		x.t.Errorf("the status does not warn of full disks:\n%s", out)
	}
	x.checkCold()

	if code, body, err := attempt("DELETE", "http://"+ports("8080")[0]+"/"+stored.Fid, "", nil); err != nil || code != http.StatusAccepted {
		x.t.Fatalf("a deletion on full disks: %d %s %v", code, body, err)
	}
	x.typed(hosts[0], "curl 'http://%s/vol/vacuum'", masters()[0])
	x.eventually(2*time.Minute, "the deleted file takes no space", func() error {
		for _, h := range hosts {
			if large := x.typed(h, "find /srv/data/weedd -name 'bulk_*.dat' -size +1M"); large != "" {
				return fmt.Errorf("%s has %s", h, large)
			}
		}
		return nil
	})

	x.twoDisks()
	x.uploadsEverywhere()
	x.t.Log(x.typed(hosts[0], "weedd balance"))
	for _, h := range hosts {
		x.lab("free", h)
	}
	x.whole(hosts[0])
}

// newDisk puts an empty data disk into a host, as "Replacing a disk" says.
func (x *story) newDisk(host string) {
	x.eventually(2*time.Minute, "there is nothing to repair", func() error {
		if out, _ := labCommand("exec", host, "weedd", "status"); !slices.ContainsFunc(strings.Split(out, "\n"), func(line string) bool {
			return strings.Join(strings.Fields(line), " ") == "repair nothing to do"
		}) {
			return errors.New(out)
		}
		return nil
	})
	x.typed(host, "systemctl stop weedd")
	x.lab("stop", host)
	x.lab("newdisk", host)
	x.lab("start", host)
	x.typed(host, "systemctl start weedd") // waits for the start at boot
	x.mustPlay("site.yml")
}

func (x *story) drainedDisk() {
	x.twoDisks()
	x.underLoad(addresses[1:], func(*testkit.Load) {
		x.typed(hosts[0], "weedd drain --wait %s /srv/data/weedd", ports("8080")[0])
		x.newDisk(hosts[0])
		x.typed(hosts[0], "weedd drain --undo %s /srv/data/weedd", ports("8080")[0])
	})
}

func (x *story) deadDisk() {
	x.underLoad(addresses[:2], func(*testkit.Load) {
		x.lab("eio", hosts[2])
		x.fenced(map[string]int{"FIRST": 2, "SECOND": 0})
		x.newDisk(hosts[2])
	})
}

func (x *story) wipedHost() {
	wiped := (x.leader() + 1) % len(hosts)
	x.underLoad(slices.Delete(slices.Clone(addresses), wiped, wiped+1), func(*testkit.Load) {
		x.lab("wipe", hosts[wiped])
		x.lab("start", hosts[wiped])
		x.mustPlay("site.yml")
	})
	x.onlyThese()
}

// tooOld tries to downgrade to the first release, which knows neither shards nor S3.
func (x *story) tooOld() {
	before, good := x.state(), x.version
	v, err := x.view(0)
	if err != nil {
		x.t.Fatal(err)
	}
	x.version = "old"
	out, err := x.play("upgrade.yml")
	x.version = good
	if err == nil || !strings.Contains(out, fmt.Sprintf("speaks protocol 1, but the cluster has used protocol %d,", v.Oldest.Protocol)) {
		x.t.Errorf("the package was not refused as too old (%v):\n%s", err, out)
	}
	if after := x.state(); after != before {
		x.t.Errorf("was\n%s\nis\n%s", before, after)
	}
}

func (x *story) lostState() {
	for _, h := range hosts {
		x.typed(h, "systemctl stop weedd && find /var/lib/weedd -mindepth 1 -delete")
	}
	x.mustPlay("site.yml", "-e", "weedd_whole=false")
	if out, err := labCommand("exec", hosts[0], "weedd", "status"); err == nil || !strings.Contains(out, "→ weedd takeover\n") {
		x.t.Fatalf("the status does not lead to the takeover (%v):\n%s", err, out)
	}
	x.typed(hosts[0], "weedd takeover --yes")
	x.mustPlay("site.yml")
	x.uploadsEverywhere()
	x.keepObjects() // the old ones have lost their metadata
}

// lostQuorum loses the volume in shards, too: only two of its six shards are left. The lab
// has one spare host, so the second new host gets the address of a dead one.
func (x *story) lostQuorum() {
	x.keep()
	x.whole(hosts[0])
	last, dead := hosts[0], slices.Clone(hosts[1:])
	servers := ports("8080")[1:]
	x.power("wipe", dead)
	x.eventually(10*time.Second, "the status shows the lost servers", func() error {
		if out, _ := labCommand("exec", last, "weedd", "status"); !strings.Contains(out, servers[0]) || !strings.Contains(out, "weedd recover") {
			return errors.New(out)
		}
		return nil
	})
	x.typed(last, "systemctl stop weedd && runuser -u weedd -- weedd recover --yes --without %s && systemctl start weedd", strings.Join(servers, ","))
	for _, server := range servers {
		x.eventually(10*time.Second, "a lost server is drained", func() error {
			v, err := x.view(0)
			if i := slices.IndexFunc(v.Nodes, func(n cluster.ViewNode) bool { return n.URL == server }); i >= 0 {
				_, err = labCommand("exec", last, "weedd", "drain", string(v.Nodes[i].ID))
			}
			return err
		})
	}
	x.t.Log(x.typed(last, "weedd repair --dry-run"))
	v, err := x.view(0)
	if err != nil {
		x.t.Fatal(err)
	}
	for _, vol := range v.Volumes {
		if n, _ := vol.Available(); n == 0 || vol.Entry.Coding != nil {
			if volume.IsReserved(vol.Entry.Spec.Collection) {
				clear(x.objects) // any of them may have been in it
			}
			x.typed(last, "weedd forget --yes %d", vol.Entry.Volume)
			maps.DeleteFunc(x.kept, func(fid string, _ []byte) bool { return strings.HasPrefix(fid, vol.Entry.Volume.String()+",") })
		}
	}
	x.cold = nil
	x.servesKept(0) // now, since its copies may move to the new hosts
	x.power("start", []string{dead[0], "weedd4"})
	x.members([]string{last, dead[0], "weedd4"}, dead[1])
	x.mustPlay("replace.yml")
	x.onlyThese()
	for fid, want := range x.kept {
		if code, got, err := attempt("GET", "http://"+ports("8080")[0]+"/"+fid, "", nil); err != nil || string(got) != string(want) {
			x.t.Errorf("%s: %d %.100s %v", fid, code, got, err)
		}
	}
	x.uploadsEverywhere()
	x.checkObjects()
	x.keepObjects()
}

func (x *story) otherAddress() {
	const address = "192.168.100.45"
	host := hosts[0]
	x.lab("readdress", host, address)
	addressOf[host] = address
	x.members(hosts)
	x.mustPlay("site.yml")
	x.onlyThese()
	x.uploadsEverywhere()
}
