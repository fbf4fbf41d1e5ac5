//go:build e2e

package drill

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/fix"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// This file has the operator run weedd fix, and answer it from the drill's own world.

// fixLimit is when the operator presses Ctrl-C in weedd fix.
const fixLimit = 4 * time.Minute

// fixing is one run of weedd fix, for one kind of remedy. The operator interrupts it at any other, so that the drill's
// checks stand between the steps.
type fixing struct {
	advice
	host *host
	fs   *struct{ vfs.FS } // the host's, which is another one after each stop

	// onQuestion may answer in the place of answer.
	onQuestion func(q fix.Question) (answer string, hasAnswered bool)
	// onCommand is called before each command.
	onCommand func(args []string)

	holdsBackups bool // the caller has their lock

	interrupt func()
	output    strings.Builder
	preview   string         // of the last recovery
	codes     map[string]int // of the commands that may have changed something, by their first two words
}

// fix prepares a run on the host that the remedy names, or else on the leader's. Without a leader it chooses the
// host that gives the advice. It returns nil if that does not run.
func (a advice) fix() *fixing {
	h := a.hostWithID(string(cmp.Or(a.Remedy.On, a.view.Leader.ID)))
	if a.view.Leader.ID == "" {
		h = a.hostAt(a.On)
	}
	if h == nil || !h.responsive() {
		return nil
	}
	return &fixing{advice: a, host: h, fs: &struct{ vfs.FS }{h.fs()}, codes: map[string]int{}}
}

// runFix runs weedd fix once all hosts that exist have been started. It reports whether it did.
func (a advice) runFix() bool {
	if !a.allRun() {
		return false
	}
	f := a.fix()
	if f == nil {
		return false
	}
	f.run()
	if strings.Contains(f.output.String(), "of them, repeat weedd takeover") {
		a.pauseAddedMasters()
	}
	for _, other := range stepAsidePattern.FindAllStringSubmatch(f.output.String(), -1) {
		a.On = other[1]
		if there := a.fix(); there != nil {
			there.run()
		}
	}
	return true
}

var stepAsidePattern = regexp.MustCompile(`Run weedd fix on ([\d.]+), so that its master steps aside`)

func (f *fixing) run() {
	ctx, cancel := context.WithTimeout(context.Background(), fixLimit)
	defer cancel()
	f.interrupt = cancel
	h := f.host
	o := fix.Options{Masters: []string{h.masterAddr()}, Ask: f.ask, Execute: f.execute}
	if f.machine == nil {
		o.Host = fix.Host{Config: h.configure(), Flags: []string{"--config", h.configFile()}, Service: f}
	}
	f.journal.note("$ weedd fix (on %s) for: %s", h, describe(f.ViewProblem))
	err := fix.Run(command.WithEnv(ctx, cli.Env{FS: f.fs, Dial: f.operator.dial, Stdout: &f.output, Stderr: &f.output}), o)
	f.journal.note("weedd fix has ended with %v:\n%s", err, &f.output)
}

// Start implements fix.Service.
func (f *fixing) Start(context.Context) error {
	f.host.start()
	f.fs.FS, f.lastStart = f.host.fs(), time.Now()
	return nil
}

// Stop implements fix.Service.
func (f *fixing) Stop(context.Context) error {
	f.blame(stopped)
	f.host.stop()
	f.host.reap()
	f.fs.FS = f.host.fs()
	return nil
}

// IsRunning implements fix.Service.
func (f *fixing) IsRunning(context.Context) bool { return f.host.process != nil }

func (f *fixing) ask(_ context.Context, q fix.Question) (string, error) {
	isOptional := slices.Contains([]cluster.RemedyKind{cluster.UseDisk, cluster.ExchangeDisk, cluster.SearchAgain}, q.Remedy.Kind)
	if q.Remedy.Kind != f.Remedy.Kind && !isOptional {
		f.interrupt()
		return "", context.Canceled
	}
	answer, hasAnswered := "", false
	if f.onQuestion != nil {
		answer, hasAnswered = f.onQuestion(q)
	}
	if !hasAnswered {
		answer = f.answer(q)
	}
	f.output.WriteString(q.Text + " " + answer + "\n")
	return answer, nil
}

func yesIf(is bool) string { return map[bool]string{true: "yes"}[is] }

func (f *fixing) answer(q fix.Question) string {
	h := f.hostWithID(string(q.Node))
	isStopped := func(h *host) bool { return h.process == nil }
	if q.Remedy.Kind == cluster.SearchAgain { // the checks have written those objects off
		return ""
	}
	switch q.Topic {
	case fix.IsHostGone:
		return yesIf(h == nil && !slices.ContainsFunc(f.present(), isStopped))
	case fix.IsStateGone:
		return yesIf(!slices.ContainsFunc(f.present(), isStopped))
	case fix.IsDiskGone:
		return yesIf(h != nil && slices.ContainsFunc(h.disks, func(d *disk) bool { return d.path == q.Path && !d.unmounted }))
	case fix.IsDone:
		return yesIf(h != nil && f.salvageOn(h, q.Remedy.Sources[q.Node]))
	case fix.WhichHostsAreOut:
		return f.hostsThatAreOut()
	case fix.WhereIsBackup:
		if len(f.backups.runs) == 0 || strings.Contains(f.output.String(), q.Text) {
			return fix.None
		}
		return backupDir
	case fix.MayRestore: // files by id are restored by the steps of a story, which know what is then owed
		return yesIf(q.Remedy.Kind != cluster.GiveUpCopies)
	case fix.MaySkip, fix.MayEncrypt: // the operator makes room, and turns encryption on when the status advises it
		return ""
	case fix.MayLose:
		f.checkNoneCanServe(q.Remedy)
		return q.Phrase
	}
	return yesIf(q.Remedy.Kind != cluster.UseDisk) // a story undoes its own drains
}

// hostsThatAreOut names all hosts if copies are missing. They were destroyed, or never made, and what the running hosts
// have counts all the same.
func (f *fixing) hostsThatAreOut() string {
	if !strings.Contains(f.output.String(), "\nmissing: ") {
		return fix.None
	}
	var out []string
	for _, h := range f.hosts {
		if h.server {
			out = append(out, h.ip.String())
		}
	}
	return strings.Join(out, " ")
}

// salvageOn types the command that weedd fix has printed for another host.
func (f *fixing) salvageOn(h *host, dirs []string) bool {
	args := []string{"s3", "salvage"}
	for _, dir := range dirs {
		args = append(args, "--from", dir)
	}
	f.operator.runOn(h.fs(), f.operator.withMasters(args...)...)
	return true
}

// checkNoneCanServe fails if the operator is asked to give up a host that runs, or a volume of which a running host
// serves a file.
func (f *fixing) checkNoneCanServe(r cluster.Remedy) {
	for _, id := range r.Nodes {
		if h := f.hostWithID(string(id)); h != nil && h.responsive() && time.Since(h.startedAt) > makingSure {
			f.fail(checkAdvice, "weedd fix asks to give up %s, which runs:\n%s", h, &f.output)
		}
	}
	onDisks := f.readDisks()
	for _, id := range r.Volumes {
		if onDisks.hasTooFewShards(id) { // limit 5: what was written after its shards is lost with them
			continue
		}
		if served := f.servedFiles(id); len(served) > 0 {
			f.fail(checkAdvice, "weedd fix asks to give up volume %d, and running hosts serve %v:\n%s", id, served, &f.output)
		}
	}
}

// servedFiles asks every volume server for every file of a volume, and returns the URLs that answer.
func (w *world) servedFiles(id volume.ID) (served []string) {
	client := &http.Client{Transport: &http.Transport{DialContext: w.operator.dial, DisableKeepAlives: true}, Timeout: time.Second}
	var requests sync.WaitGroup
	var mu sync.Mutex
	for _, file := range w.files.list() {
		for _, h := range w.present() {
			if file.id.Volume != id || !h.server {
				continue
			}
			requests.Go(func() {
				url := h.serverAddr() + "/" + file.id.String()
				status, _ := send(client, http.MethodGet, url, nil)
				mu.Lock()
				defer mu.Unlock()
				if status == http.StatusOK {
					served = append(served, url)
				}
			})
		}
	}
	requests.Wait()
	return served
}

// execute runs a command for weedd fix, and tells the checks what it may have lost.
func (f *fixing) execute(ctx context.Context, env command.Env, args []string) error {
	f.supervise()
	if f.onCommand != nil {
		f.onCommand(args)
	}
	var stdout, stderr strings.Builder
	env.Stdout, env.Stderr = io.MultiWriter(env.Stdout, &stdout), io.MultiWriter(env.Stderr, &stderr)
	onlyLooks := slices.Contains(args, "--json") && !slices.Contains(args, "--accept-loss") || slices.Contains(args, "--dry-run")
	var err error
	switch args[0] {
	case "restore", "backup", "ls":
		err = f.useBackup(env, args)
	case "recover":
		f.blame(map[bool]cause{false: stateLost, true: metadataLost}[slices.Contains(args, "--names")])
		err = cli.Try(ctx, env, args)
		if !slices.Contains(args, "--yes") {
			f.preview = stderr.String()
		} else if err == nil && !slices.Contains(args, "--step-aside") {
			f.noteRecovery(f.host, args, f.preview, stdout.String())
		}
	case "status":
		err = cli.Try(ctx, env, args)
		f.operator.noteStatus([]byte(stdout.String()), stderr.String())
	default:
		if !onlyLooks && args[0] != "takeover" {
			f.blame(operated)
			f.operator.noteSaid("weedd " + strings.Join(args, " "))
		}
		err = cli.Try(ctx, env, args)
	}
	if !onlyLooks {
		f.codes[args[0]+" "+args[1]] = command.ExitCode(err)
	}
	return err
}

// useBackup runs a command with the disk of the backups.
func (f *fixing) useBackup(env command.Env, args []string) error {
	if !f.holdsBackups {
		f.backups.mu.Lock()
		defer f.backups.mu.Unlock()
	}
	stdout, stderr, code := f.backups.execLocked(attempt{limit: commandLimit}, args...)
	env.Stdout.Write(stdout)
	io.WriteString(env.Stderr, stderr)
	if code != 0 {
		return command.WithExitCode(code, errors.New(stderr))
	}
	return nil
}

// makeRoom adds what a restore or a salvage of this run has lacked.
func (f *fixing) makeRoom() {
	switch output := f.output.String(); {
	case f.shape.small && (strings.Contains(output, "no space left") || strings.Contains(output, "takes uploads again")):
		f.enlargeDisks()
	case strings.Contains(output, "volume slots are used"):
		addHost(f.world, nil, step{})
	}
}
