//go:build e2e

package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	walkthroughPage = "../../daemon/docs/guide/INSTALL.md"
	// front is the host of a balancer.
	front = "weedd4"
	// mountShare gives a host the storage for backups that the page asks for.
	mountShare = `mkdir -p /srv/data/share /mnt/backup && { mountpoint -q /mnt/backup ||
		{ echo '/srv/data/share /mnt/backup none bind,nofail' >>/etc/fstab && systemctl daemon-reload && mount /mnt/backup; }; }`
)

// TestWalkthrough types the commands of INSTALL.md in their order, and checks what the page promises of them.
func TestWalkthrough(t *testing.T) {
	r := newReader(t)
	tell(t, []part{
		{"one playbook rolls out the store", r.rollOut, nil},
		{"the application works at the floating address", r.connect, nil},
		{"a stranger and a local user are refused", r.refused, nil},
		{"the timer's service makes a backup", r.backUp, nil},
		{"Prometheus reaches all nodes", r.monitor, nil},
		{"a host loses power, the application goes on, and an alert fires", r.switchOff, powerLost},
		{"a deleted object is restored", r.restore, nil},
		{"the admin's key works, S3's port leads to the console, and the checkout is as it was", r.console, nil},
		{"the address moves when its holder restarts or crashes", func(x *story) { r.timeFaults(x, restartHolder, killHolder) }, nil},
		{"a balancer takes the place of the floating address", r.balancer, restarted},
	})
	if !t.Failed() && len(r.blocks) > 0 {
		t.Errorf("these commands of the page were not run:\n%s", strings.Join(r.blocks, "\n"))
	}
}

// reader follows the page in a shell on the controller.
type reader struct {
	blocks []string // the page's code blocks that are yet to be typed
	home   string   // has the checkout, and the state of the shell between blocks
	env    []string
	s3     string // the URL of the floating address
}

var codeBlock = regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```")

func newReader(t *testing.T) *reader {
	page, err := os.ReadFile(walkthroughPage)
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("LAB_DIR") == "" {
		t.Fatal("not in the lab; make e2e-hosts runs this test there")
	}
	// The keys live as long as the hosts, so the test can be repeated in a lab that stays up.
	r := &reader{home: filepath.Join(os.Getenv("LAB_DIR"), "reader"), s3: "https://" + floating + ":9000"}
	for _, m := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		r.blocks = append(r.blocks, m[1])
	}

	aws, err := exec.LookPath(filepath.Join(os.Getenv("E2E_S3_CLIENTS"), "aws"))
	if err != nil {
		t.Skipf("NOT CHECKED: the walkthrough needs aws, in E2E_S3_CLIENTS or on PATH: %v", err)
	}
	r.env = []string{
		"HOME=" + r.home, "PATH=" + r.home + "/bin:" + os.Getenv("PATH"), "LANG=C.UTF-8",
		"ANSIBLE_NOCOLOR=1", "AWS_EC2_METADATA_DISABLED=true",
	}
	// The reader has a checkout with a package, aws, and an ssh that knows the hosts.
	prepare := exec.Command("bash", "-euc", `
		rm -rf "$0/bin" "$0/dist"
		mkdir -p "$0/bin" "$0/dist" "$0/ansible"
		tar -c -C .. --exclude './inventory/*.key' --exclude ./inventory/tls . | tar -x -C "$0/ansible"
		cp "$HOSTS_PACKAGES"/1/*.deb "$0/dist"
		ln -s "$1" "$0/bin/aws"
		for program in ssh sftp scp; do
			printf '#!/bin/sh\nexec %q -F %q "$@"\n' "$(command -v $program)" "$LAB_DIR/ssh_config" >"$0/bin/$program"
			chmod +x "$0/bin/$program"
		done
		: >"$0/shell"`, r.home, aws)
	if out, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return r
}

// run runs commands in the reader's shell, which keeps its directory and its exported variables.
func (r *reader) run(commands string) (string, error) {
	return r.aside(commands + "\n" + `{ export -p; printf 'cd %q\n' "$PWD"; } >~/shell.new; mv ~/shell.new ~/shell`)
}

// aside runs commands in a copy of that shell.
func (r *reader) aside(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", ". ~/shell\n"+commands)
	cmd.Dir, cmd.Env = r.home, r.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// prints runs commands that must succeed, with an output that matches want.
func (r *reader) prints(commands, want string) error {
	out, err := r.run(commands)
	if err == nil && !regexp.MustCompile(want).MatchString(out) {
		err = fmt.Errorf("the output does not match %q", want)
	}
	if err != nil {
		return fmt.Errorf("%s\n%w\n%s", commands, err, out)
	}
	return nil
}

// next takes the page's next block.
func (r *reader) next(x *story) string {
	x.t.Helper()
	if len(r.blocks) == 0 {
		x.t.Fatal("the page has no more commands")
	}
	block := r.blocks[0]
	r.blocks = r.blocks[1:]
	return block
}

// must ends the story unless the commands print what is wanted.
func (r *reader) must(x *story, commands, want string) {
	x.t.Helper()
	if err := r.prints(commands, want); err != nil {
		x.t.Fatal(err)
	}
}

// await repeats the page's next block until it prints what is wanted.
func (r *reader) await(x *story, limit time.Duration, want string) {
	x.t.Helper()
	block := r.next(x)
	pace := time.NewTicker(2 * time.Second) // each try is a login
	defer pace.Stop()
	x.eventually(limit, want, func() error {
		<-pace.C
		return r.prints(block, want)
	})
}

func (r *reader) rollOut(x *story) {
	r.must(x, r.next(x), `^$`)
	x.typed(hosts[0], mountShare)
	r.must(x, r.next(x), `PLAY RECAP`)
	if last, overdue := x.lastBackup(); last.IsZero() && !overdue {
		x.t.Error("the status does not warn that there is no backup")
	}
}

func (r *reader) connect(x *story) {
	r.must(x, r.next(x), `^meow\n$`)
	r.must(x, `! aws --endpoint-url $S3 s3 mb s3://other`, `AccessDenied`)
	x.eventually(10*time.Second, "the status names the holder", func() error {
		return r.prints(`ssh `+addresses[0]+` sudo weedd status`, `floating address +`+floating+`\b.* `+addresses[x.holder()]+`\b`)
	})
}

func (r *reader) refused(x *story) {
	r.must(x, r.next(x), `^403\n401\n401\n$`)

	block := r.next(x)
	out, err := r.run(block)
	if exit := new(exec.ExitError); !errors.As(err, &exit) {
		x.t.Errorf("a local user is not refused (%v):\n%s", err, out)
	}
	r.must(x, strings.Replace(block, " weedd ", " sudo weedd ", 1), `\bapp\b`)

	// The user is refused by the node, not only by a command that lacks the authority.
	r.must(x, `ssh `+addresses[0]+` curl -s --cacert /etc/weedd/tls/ca.pem -o /dev/null -w '%{http_code}' https://localhost:9333/cluster/s3/keys`, `^401$`)
	r.must(x, `ssh `+addresses[0]+` find /run/weedd/admin.token /etc/weedd/cluster.key /etc/weedd/tls/node.key -readable || true`, `^(find: .*Permission denied\n)*$`)
}

func (r *reader) backUp(x *story) {
	r.must(x, r.next(x), `photos`)
	x.typed(hosts[0], "systemctl is-enabled weedd-backup.timer")
	if next := x.typed(hosts[0], "systemctl show --value --property NextElapseUSecRealtime weedd-backup.timer"); !strings.Contains(next, " 00:00:00 ") {
		x.t.Errorf("the next backup is not at midnight: %s", next)
	}
	if _, overdue := x.lastBackup(); overdue {
		x.t.Error("the status does not know of the backup")
	}
}

func (r *reader) monitor(x *story) {
	r.await(x, time.Minute, `=> 3 @`)
	r.must(x, `curl -s http://`+addresses[0]+`:9090/ || echo $?`, `^7\n$`) // refused
}

func (r *reader) switchOff(x *story) {
	x.lab("powerloss", hosts[2])
	r.must(x, r.next(x), `^meow\n$`)
	r.await(x, 2*time.Minute, `alertname="WeeddNodeDown", alertstate="firing".*host="`+hosts[2]+`"`)
	x.lab("start", hosts[2])
	r.must(x, r.next(x), ``)
	r.must(x, `aws --endpoint-url https://`+addresses[2]+`:9000 s3 cp s3://photos/dog.txt -`, `^woof\n$`)
}

func (r *reader) restore(x *story) {
	r.must(x, r.next(x), `(?s)^delete: s3://photos/cat.txt\n.*\nmeow\n$`)
}

func (r *reader) console(x *story) {
	console := "https://" + floating + ":9333/ui/files"
	r.must(x, `AWS_ACCESS_KEY_ID=admin AWS_SECRET_ACCESS_KEY=$(`+r.next(x)+`) aws --endpoint-url $S3 iam list-users`, `"UserName": "app"`) // only an admin key may
	r.must(x, `curl -s --cacert $AWS_CA_BUNDLE -L -H 'Accept: text/html' -H 'Sec-Fetch-Mode: navigate' -o /dev/null -w '%{http_code} %{url_effective}' $S3/`, `^200 `+console+`$`)
	r.must(x, `find ~/ansible -type f -newer ~/bin/scp -not -path '*/__pycache__/*'`, `^$`)
}

// balancer does what the page says for networks in which no address can float.
func (r *reader) balancer(x *story) {
	x.lab("start", front)
	r.vary(x, `s/^weedd_floating_address:.*/weedd_balancers: [`+front+`]/`)
	r.must(x, `echo 'ungrouped: {hosts: {`+front+`: {ansible_host: `+addressOf[front]+`}}}' >>$ANSIBLE_INVENTORY; ansible-playbook site.yml`, `PLAY RECAP`)
	r.must(x, `echo moo | aws --endpoint-url https://`+addressOf[front]+` s3 cp - s3://photos/cow.txt
		aws --endpoint-url https://`+addressOf[front]+` s3 cp s3://photos/cow.txt -`, `^moo\n$`)
	for _, h := range hosts {
		x.hasNoFloating(h)
	}
}
