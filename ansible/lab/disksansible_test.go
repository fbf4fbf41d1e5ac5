//go:build e2e

package lab

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// TestDisksAnsible gives site.yml an inventory of one host with weedd_host_disks.
func TestDisksAnsible(t *testing.T) {
	h := newDisksStory(t).newDiskHost(hosts[0])
	defer h.report()
	h.declareS3()
	h.inventory = filepath.Join(h.dir, "hosts.ini")
	inventory := fmt.Sprintf("[weedd]\n%s ansible_host=%s weedd_address=%[2]s weedd_roles=\"['master', 'volume']\"\n", h.name, addressOf[h.name])
	if err := os.WriteFile(h.inventory, []byte(inventory), 0o600); err != nil {
		t.Fatal(err)
	}
	listing := func(disks ...string) {
		paths := []string{}
		for _, disk := range disks {
			paths = append(paths, "/srv/weedd/"+disk)
		}
		h.extra = []string{"-e", "@" + h.labVars(map[string]any{"weedd_host_disks": paths, "weedd_tls": true, "weedd_backup": "/srv/data/backup", "weedd_backup_schedule": "2199-01-01"})}
	}
	vars, _ := os.ReadFile(h.s3)
	if err := os.WriteFile(h.s3, []byte(strings.Replace(string(vars), `"weedd_s3_only": false`, `"weedd_s3_only": true`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	h.part("a mount point without its disk is refused", func() {
		h.mountBlank(fourDisks[:3]...)
		h.plug("disk4", "")
		listing(fourDisks...)
		h.playRefuses("site.yml", "nothing is mounted on /srv/weedd/disk4")
		h.mount("disk4")
	})
	h.part("another store is not replaced", func() {
		h.sh("touch /var/lib/weedd/node-id")
		h.playRefuses("site.yml", "has a store without the key disks")
		h.sh("rm /var/lib/weedd/node-id")
	})
	h.part("a first run gives a store with TLS, keys and backups", func() {
		h.plays("site.yml")
		ca, _ := os.ReadFile(filepath.Join(os.Getenv("LAB_DIR"), "tls/ca.pem"))
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		h.connect("https://"+addressOf[h.name]+":9000", func(o *s3.Options) {
			o.HTTPClient = awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig = &tls.Config{RootCAs: roots} })
		})
		h.underLoad("a backup by the timer's service and by the playbook", func(*diskLoad) {
			h.sh("systemctl start weedd-backup || { journalctl --no-pager --unit weedd-backup; false; }")
			h.plays("backup.yml")
		})
		if c, err := net.DialTimeout("tcp", addressOf[h.name]+":9402", time.Second); err == nil {
			c.Close()
			h.t.Error("the firewall lets the controller reach a port of a disk")
		}
	})
	h.part("a second run changes nothing", func() {
		if out := h.plays("site.yml", "--diff"); recapLine.FindStringSubmatch(out)[2] != "0" {
			h.t.Error(out)
		}
	})
	h.part("the store does not become another", func() {
		listing()
		h.playRefuses("site.yml", "List its mount points in weedd_host_disks")
		listing(fourDisks[:3]...)
		h.playRefuses("site.yml", "lacks /srv/weedd/disk4, which the store uses")
		listing("other1", "other2", "other3")
		h.playRefuses("site.yml", "/srv/weedd/disk1 has this host's store")
		listing(fourDisks...)
		h.sh(`cp /etc/weedd/weedd.toml /root; sed -i '1i data = "/var/lib/weedd"' /etc/weedd/weedd.toml`)
		h.playRefuses("site.yml", "finish the conversion")
		h.sh("cp /root/weedd.toml /etc/weedd")
		h.playRefuses("upgrade.yml", "run site.yml instead")
	})
	h.part("an upgrade with one more disk, and a mount point that has none", func() {
		h.mountBlank("disk5")
		h.plug("disk6", "")
		listing("disk1", "disk2", "disk3", "disk4", "disk5", "disk6")
		h.version = "2"
		h.plays("site.yml")
		if owners := h.sh("stat --format %U /srv/weedd/disk[56]; ls -A /srv/weedd/disk6"); owners != "weedd\nroot\n" {
			h.t.Errorf("the new mount points belong to %q", owners)
		}
		h.sh("weedd disk add /srv/weedd/disk5")
		h.hasAll("after the upgrade")
	})
}

// plays is mustPlay for one host.
func (h *diskHost) plays(playbook string, args ...string) string {
	h.t.Helper()
	out, err := h.play(playbook, args...)
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", playbook, err, out)
	}
	return out
}

func (h *diskHost) playRefuses(playbook, why string) {
	h.t.Helper()
	out, err := h.play(playbook)
	// A failed task shows its script too, with all its messages.
	if err == nil || !regexp.MustCompile(`"(msg|stderr)": "[^"]*`+regexp.QuoteMeta(why)).MatchString(out) {
		h.t.Fatalf("%s: want a refusal with %q, got %v:\n%s", playbook, why, err, out)
	}
}
