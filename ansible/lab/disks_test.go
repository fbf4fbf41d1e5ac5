//go:build e2e

package lab

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/volume/base/testkit"
)

// newDisksStory is newStory without its judgement of the journals. The tests of the program judge what its faults log.
func newDisksStory(t *testing.T) *story {
	x := newStory(t)
	x.journals.read++
	x.journals.log.Expect("")
	return x
}

// TestDisksPackage follows DISKS.md with the packaged unit, and takes that store through the faults of its disks.
func TestDisksPackage(t *testing.T) {
	h := newDisksStory(t).newDiskHost(hosts[0])
	defer h.report()
	h.part("setup", func() {
		h.mountBlank(fourDisks...)
		h.followGuide()
		h.encrypt()
	})
	h.faults()
	h.part("a disk is added and another removed", h.addAndRemove)
	h.part("power cut", h.powerCut)
	h.part("move", func() { h.moveTo(hosts[1]) })
}

// TestDisksImage does the same with the image, as CONTAINERS.md runs it.
func TestDisksImage(t *testing.T) {
	h := newDisksStory(t).newDiskHost("ctl")
	defer h.report()
	h.part("setup", func() {
		h.preparePodman()
		h.mountBlank(fourDisks...)
		t.Setenv("AWS_SECRET_ACCESS_KEY", appKey.Secret)
		h.sh(`head -c 32 /dev/urandom | base64 >/run/s3-encryption.key; chgrp 9333 /run/s3-encryption.key; chmod 640 /run/s3-encryption.key`)
		const more = "--read-only --cap-drop all --env MINIO_DEFAULT_BUCKETS=" + bucket +
			" --volume /run/s3-encryption.key:/key:ro --env WEEDD_S3_ENCRYPTION_KEY=/key --name"
		h.sh(strings.Replace(h.printed(containersPage, ":rslave"), "--name", more, 1))
		h.awaitHealthy()
		h.sh("weedd s3 encryption use")
		h.connect("http://127.0.0.1:9000")
	})
	h.faults()
	h.part("a disk is added and another removed", h.addAndRemove)
	h.part("power cut", h.powerCut)
	h.part("a mount for each disk", h.mountForEachDisk)
	h.part("move", func() { h.moveTo(hosts[1]) })
}

const containersPage = "../../packaging/CONTAINERS.md"

// upload puts a version of the package into the host's /root, where commands begin.
func (h *diskHost) upload(version string) {
	h.lab("run", "sh", "-ec", `ssh -F "$LAB_DIR/ssh_config" "$0" "sudo sh -c 'rm -f /root/*.deb; cat >/root/weedd_$1_amd64.deb'" <"$(echo "$HOSTS_PACKAGES/$1"/*.deb)"`, addressOf[h.name], version)
}

// followGuide sets a store up, opens it to the controller, and gives it the application's key and bucket.
func (h *diskHost) followGuide() {
	h.upload("1")
	h.sh("cd /root\n" + h.printed(disksPage, "apt install"))
	h.admitApplication()
}

func (h *diskHost) admitApplication() {
	h.openToController()
	h.sh(fmt.Sprintf("echo '%s' | weedd s3 key add app --access-key app --secret-file /dev/stdin; weedd s3 bucket add %s --owner app", appKey.Secret, bucket))
}

func (h *diskHost) openToController() {
	h.sh("sed -i s/127.0.0.1/" + addressOf[h.name] + "/ /etc/weedd/weedd.toml; systemctl restart weedd")
	h.whole()
	h.connect("http://" + addressOf[h.name] + ":9000")
}

const nameEncryptionKey = `chgrp weedd /etc/weedd/s3-encryption.key; chmod 640 /etc/weedd/s3-encryption.key; sed -i '/^\[s3\]/a encryption_key = "/etc/weedd/s3-encryption.key"' /etc/weedd/weedd.toml; `

func (h *diskHost) encrypt() {
	h.sh("head -c 32 /dev/urandom | base64 >/etc/weedd/s3-encryption.key; " + nameEncryptionKey + "systemctl reload weedd")
	h.await("weedd s3 encryption use && echo used", "used\n$")
}

// preparePodman builds the image. All of podman's state, and /srv, belong to the lab.
func (h *diskHost) preparePodman() {
	prefix := os.Getenv("E2E_PODMAN")
	files := map[string]string{
		"CONTAINERS_CONF": fmt.Sprintf("[containers]\ndefault_ulimits = []\npids_limit = 0\n[engine]\ncgroup_manager = \"cgroupfs\"\nevents_logger = \"file\"\nruntime = \"runc\"\n"+
			"helper_binaries_dir = [%q, \"/usr/lib/podman\", \"/usr/libexec/podman\"]\n[network]\nnetwork_config_dir = \"/run/networks\"\n", filepath.Join(prefix, "lib/podman")),
		"CONTAINERS_STORAGE_CONF": fmt.Sprintf("[storage]\ndriver = \"vfs\"\nrunroot = \"/run/storage\"\ngraphroot = %q\n", filepath.Join(os.Getenv("LAB_DIR"), "storage")),
	}
	for variable, text := range files {
		file := filepath.Join(h.dir, variable)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			h.t.Fatal(err)
		}
		os.Setenv(variable, file)
	}
	if prefix != "" {
		os.Setenv("PATH", filepath.Join(prefix, "bin")+":"+os.Getenv("PATH"))
	}
	h.sh(`for d in /srv /dev/shm /var/lib/containers; do [ ! -d $d ] || mount -t tmpfs -o mode=755 tmpfs $d; done
		mount --make-shared /srv; make --silent --directory ../.. image BUILDER=podman`)
}

func (h *diskHost) awaitHealthy() {
	h.t.Helper()
	h.await("podman healthcheck run weedd && echo passes", "^passes\n$")
}

// faults brings each fault to each kind of disk, and follows the status's advice.
func (h *diskHost) faults() {
	faults := []struct{ name, state, verb string }{
		{"dies", "dead|read-only", "eio"}, {"turns read-only", "read-only|dead", "readonly"}, {"is missing at a boot", "missing", ""}, {"hangs", "hanging", "hang"},
	}
	for _, f := range faults {
		for _, kind := range []string{withLeader, withMaster, withData} {
			name := "the disk with " + kind + " " + f.name
			h.part(name, func() {
				h.underLoad(name, func(l *diskLoad) {
					disk := h.diskWith(kind)
					old := h.drives[disk]
					if f.verb == "" {
						l.pause(func() { h.bootWithout(disk) })
					} else {
						h.lab(f.verb, h.name, old)
					}
					if f.verb == "hang" {
						defer labCommand("unhang", h.name, old)
					}
					h.await("weedd disk list", "/"+disk+" .* ("+f.state+")")
					l.Await(5 * roundsPerSecond)
					if h.isImage() {
						h.awaitHealthy()
					}
					h.followAdvice(disk)
				})
			})
		}
	}
	h.hasAll("after all faults")
}

// bootWithout takes a disk out while the host is off, and returns when the store says that it serves.
func (h *diskHost) bootWithout(disk string) {
	if h.isImage() {
		h.sh("podman stop --time 60 weedd; umount /srv/weedd/" + disk + "; podman start weedd")
		h.awaitHealthy()
		return
	}
	h.lab("stop", h.name)
	h.lab("eject", h.name, h.drives[disk])
	h.lab("start", h.name)
	h.await("systemctl is-active weedd", "^active")
}

var adviceToReplace = regexp.MustCompile("weedd disk replace [^`;,\n]*")

// followAdvice mounts a blank drive in the place of a faulty one, and types the command that the status prints.
func (h *diskHost) followAdvice(disk string) {
	h.t.Helper()
	status := h.await("weedd status", "weedd disk replace")
	advice := adviceToReplace.FindString(status)
	h.t.Log(regexp.MustCompile(".*weedd disk replace.*").FindString(status))
	h.sh("! mountpoint -q /srv/weedd/" + disk + " || umount --lazy /srv/weedd/" + disk)
	h.mountBlank(disk)
	if h.isImage() {
		h.sh("chown 9333:9333 /srv/weedd/" + disk)
	}
	h.sh(advice)
	h.whole()
}

// addAndRemove types the guide's commands. A new mount point does nothing until then.
func (h *diskHost) addAndRemove() {
	commands := h.printed(disksPage, "weedd disk add")
	if h.isImage() {
		commands = "chown 9333:9333 /srv/weedd/disk5\n" + strings.ReplaceAll(commands, "/srv/weedd/", "/disks/")
	}
	h.underLoad("disk5 is added, and disk1 removed", func(*diskLoad) {
		h.plug("disk5", "")
		h.refuses(commands, "mount a disk")
		h.mount("disk5")
		h.sh(commands)
		h.whole()
	})
	h.sh(`umount /srv/weedd/disk1; rmdir /srv/weedd/disk1`)
	if !h.isImage() {
		h.sh(`sed -i /disk1/d /etc/fstab`)
	}
	delete(h.drives, "disk1")
}

// powerCut loses what no disk has synced, while requests are in flight.
func (h *diskHost) powerCut() {
	h.underLoadOf(largeObject, "after all disks have lost power", func(l *diskLoad) {
		if h.isImage() {
			h.sh("podman kill --signal KILL weedd &\nfor bay in " + strings.Join(slices.Collect(maps.Values(h.drives)), " ") + "; do ./lab eio ctl $bay & done; wait")
			for disk, drive := range maps.Clone(h.drives) {
				h.sh("umount /srv/weedd/" + disk)
				h.lab("eject", h.name, drive)
				h.plug(disk, drive)
				h.mount(disk)
			}
			h.sh("podman start weedd")
		} else {
			h.lab("powerloss", h.name)
			h.lab("start", h.name)
		}
		h.whole()
		l.excused = len(l.Interval().Failures)
	})
	h.hasAll("after the power cut")
}

// mountForEachDisk runs the same store as MinIO's users would, and replaces a disk there.
func (h *diskHost) mountForEachDisk() {
	disks := slices.Sorted(maps.Keys(h.drives))
	run := `podman run --detach --replace --name weedd --publish 9000:9000 --env MINIO_ROOT_USER=app --env MINIO_ROOT_PASSWORD="$AWS_SECRET_ACCESS_KEY"` +
		" --volume /run/s3-encryption.key:/key:ro --env WEEDD_S3_ENCRYPTION_KEY=/key"
	for i, disk := range disks {
		run += fmt.Sprintf(" --volume /srv/weedd/%s:/data%d", disk, i+1)
	}
	h.sh("podman stop --time 60 weedd; " + run + " weedd server '/data{1...4}'")
	h.whole()
	h.underLoad("/data2 dies, and is replaced after a restart", func(l *diskLoad) {
		restart := func() { l.pause(func() { h.sh("podman restart --time 60 weedd"); h.awaitHealthy() }) }
		h.lab("eio", h.name, h.drives[disks[1]])
		l.Await(5 * roundsPerSecond)
		h.sh("umount /srv/weedd/" + disks[1] + "; chown 9333:9333 /srv/weedd/" + disks[1])
		restart()
		h.refuses("weedd disk replace /data2", "seems to have no disk mounted")
		h.mountBlank(disks[1])
		h.sh("chown 9333:9333 /srv/weedd/" + disks[1])
		restart()
		h.sh("weedd disk replace /data2")
		h.whole()
	})
	if processes := h.sh("podman top weedd state"); strings.Contains(processes, "Z") {
		h.t.Errorf("the container has zombies:\n%s", processes)
	}
	began := time.Now()
	if code := h.sh("podman stop weedd >/dev/null; podman inspect --format {{.State.ExitCode}} weedd"); code != "0\n" {
		h.t.Errorf("the exit code after a stop is %s", code)
	}
	h.t.Logf("the stop took %v", time.Since(began))
}

// moveTo puts the drives into another host, in the opposite order. There weedd has another id and another cluster key.
func (h *diskHost) moveTo(other string) {
	var key string
	disks := slices.Sorted(maps.Keys(h.drives))
	if h.isImage() {
		key = h.sh("cat /run/s3-encryption.key; podman rm --force weedd >/dev/null; umount /srv/weedd/disk*")
	} else {
		key = h.sh("cat /etc/weedd/s3-encryption.key")
		h.lab("powerloss", h.name)
	}
	old := h.drives
	for _, drive := range old {
		h.lab("eject", h.name, drive)
	}
	h.name, h.drives = other, map[string]string{}
	h.sh(showBootID + "\nuseradd --system --uid 777 --user-group weedd")
	slices.Reverse(disks)
	for i, disk := range disks {
		h.plug(fourDisks[i], old[disk])
		h.mount(fourDisks[i])
	}
	h.upload("1")
	commands := strings.Replace(h.printed(disksPage, "apt install"), "chown ", "chown -R ", 1)
	commands = strings.Replace(commands, "systemctl enable", "echo "+strings.TrimSpace(key)+" >/etc/weedd/s3-encryption.key; "+nameEncryptionKey+"systemctl enable", 1)
	if out, err := h.try("cd /root\n" + commands); err != nil {
		h.t.Errorf("the guide's commands: %v\n%s", err, out)
	}
	h.openToController()
	h.hasAll("in another host")
	h.underLoad("in another host", func(*diskLoad) {})
}

// TestDisksUnit checks what the unit's confinement, its watchdog and its way to stop mean for such a host.
func TestDisksUnit(t *testing.T) {
	h := newDisksStory(t).newDiskHost(hosts[0])
	defer h.report()
	const mainPID = "systemctl show --value --property MainPID weedd"
	const journal = "journalctl --no-pager --unit weedd --lines 30"
	h.part("a first start waits for all mounts", func() {
		for _, disk := range fourDisks {
			h.plug(disk, "")
		}
		h.mount("disk1")
		h.mount("disk2")
		h.mount("disk3")
		h.upload("1")
		h.refuses("cd /root\n"+h.printed(disksPage, "apt install"), "weedd.service failed")
		h.await(journal, "disk4 is a directory on the system's disk")
		if found := h.sh("find /srv/weedd -name 'weedd-node*'"); found != "" {
			h.t.Errorf("a start that was refused has left %s", found)
		}
		h.sh("chown weedd:weedd /media/bays/*")
		h.mount("disk4")
		h.await("systemctl is-active weedd", "^active")
		h.admitApplication()
	})
	h.part("only root and weedd may use weedd disk", func() {
		h.refuses("setpriv --reuid ops --regid ops --clear-groups weedd disk list", "only root")
		h.sh("setpriv --reuid weedd --regid weedd --clear-groups weedd disk list")
	})
	h.part("a second mount of a device is refused", func() {
		h.sh("mkdir /srv/weedd/disk1/more /srv/weedd/disk9; mount --bind /srv/weedd/disk1/more /srv/weedd/disk9")
		h.refuses("weedd disk add /srv/weedd/disk9", "same device")
		h.sh("umount /srv/weedd/disk9; rmdir /srv/weedd/disk1/more /srv/weedd/disk9")
	})
	h.part("a reload, an upgrade and a backup", func() {
		h.underLoad("a reload, an upgrade and a backup", func(l *diskLoad) {
			before := h.sh(mainPID)
			h.upload("2")
			h.sh("systemctl reload weedd; dpkg --install /root/*.deb")
			newest := "$(pgrep --newest --parent " + strings.TrimSpace(before) + ")"
			killed := strings.TrimSpace(h.sh("id=" + newest + "; kill -KILL $id; echo $id"))
			h.await("[ "+newest+" -gt "+killed+" ]; readlink /proc/"+newest+"/exe", `weedd.* \(deleted\)`)
			h.whole()
			h.sh(`install -d -o weedd -g weedd -m 750 /srv/data/backup; printf 'BACKUP_DIR=/srv/data/backup\n' >/etc/weedd/backup.env
				systemctl start weedd-backup || { journalctl --no-pager --unit weedd-backup; false; }`)
			if now := h.sh(mainPID); now != before {
				h.t.Errorf("weedd was restarted: %s, %s", before, now)
			}
			l.pause(func() { h.timedRestart("a restart into the new version") })
		})
	})
	h.part("a disk is unmounted, and mounted again", func() {
		h.underLoad("a disk is unmounted, and mounted again", func(*diskLoad) {
			h.sh("umount --lazy /srv/weedd/disk2")
			h.await("weedd disk list", "disk2 .* missing")
			if found := h.sh("ls -A /srv/weedd/disk2"); found != "" {
				h.t.Errorf("the empty mount point has got %s", found)
			}
			h.mount("disk2")
			h.whole()
		})
	})
	h.part("a mount point outside of the sandbox", func() {
		h.lab("insert", h.name, "outside")
		h.sh(`mkdir /mnt/disk5; mount --bind /media/bays/outside /mnt/disk5; cp /etc/weedd/weedd.toml /root
			sed -i 's|^disks = \[|&"/mnt/disk5", |' /etc/weedd/weedd.toml; systemctl restart weedd`)
		h.refuses("weedd disk add /mnt/disk5", "ReadWritePaths=-/mnt/disk5")
		h.sh(`mkdir -p /etc/systemd/system/weedd.service.d; printf '[Service]\nReadWritePaths=-/mnt/disk5\n' >/etc/systemd/system/weedd.service.d/override.conf
			systemctl daemon-reload; systemctl restart weedd`)
		h.await("weedd disk list", "/mnt/disk5 .* blank")
		h.sh("cp /root/weedd.toml /etc/weedd; systemctl restart weedd")
		h.whole()
	})
	h.part("a restart while a disk hangs", func() {
		h.underLoad("a restart while a disk hangs", func(l *diskLoad) {
			drive := h.drives[h.diskWith(withLeader)]
			h.lab("hang", h.name, drive)
			defer labCommand("unhang", h.name, drive)
			h.await("weedd disk list", "hanging")
			l.pause(func() { h.timedRestart("a restart while a disk hangs") })
			l.Await(roundsPerSecond)
			h.lab("unhang", h.name, drive)
			h.whole()
			h.await("pgrep -c weedd-disk", "^4\n$")
		})
	})
	h.part("the watchdog", func() {
		before := h.sh(mainPID)
		h.sh("kill -STOP " + before)
		h.await("journalctl --no-pager --unit weedd --grep Watchdog", "Watchdog timeout")
		h.await("systemctl is-active weedd", "^active")
		h.whole()
		h.await("pgrep -c weedd-disk", "^4\n$")
	})
	h.part("a restart with a dead disk, and the guide's replacement", func() {
		h.underLoad("a restart with a dead disk, and the guide's replacement", func(l *diskLoad) {
			h.lab("eio", h.name, h.drives["disk2"])
			l.pause(func() { h.timedRestart("a restart with a dead disk") })
			h.plug("disk2", "")
			h.sh(h.printed(disksPage, "weedd disk replace"))
		})
	})
	h.hasAll("at the end")
	h.part("on another host, the doctor uses the key that only the unit names", func() {
		single := h.newDiskHost(hosts[1])
		single.upload("1")
		single.sh("cd /root\n" + single.printed("../../daemon/docs/guide/INSTALL-BY-HAND.md", "one-node.toml"))
		single.sh("sed -i /^cluster_key/d /etc/weedd/weedd.toml") // as in the example of 0.6.0
		single.await("weedd doctor >/dev/null && echo passes", "^passes\n$")
	})
}

// timedRestart reports how long a restart keeps a client from writing.
func (h *diskHost) timedRestart(what string) {
	began := time.Now()
	h.sh("systemctl restart weedd")
	testkit.AwaitWithin(h.t, 3*time.Minute, "S3 takes a write", func() error {
		_, err := testkit.Send(h.client(), "PUT", throughSDK+"restarted", []byte("again"))
		return err
	})
	h.rows = append(h.rows, fmt.Sprintf("%s: a write succeeds after %.1fs", what, time.Since(began).Seconds()))
	h.inTime(what, time.Since(began), 20*time.Second)
}
