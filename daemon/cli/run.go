package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/cli/command"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/disks/diskset"
)

// A daemonFunc runs a daemon until the context ends, and then stops it gracefully. It calls opened,
// which may be nil, once the daemon has bound its ports.
type daemonFunc func(ctx context.Context, cfg config.Config, o daemon.Options, opened func() error) error

// runDaemon runs the real daemon.
func runDaemon(ctx context.Context, cfg config.Config, o daemon.Options, opened func() error) error {
	if cfg.HasDisks() {
		return runDisks(ctx, cfg, o)
	}
	floor := newFloor(heapFloor)
	defer runtime.KeepAlive(floor)
	env := command.EnvOf(ctx)
	o.FS, o.Memory = env.FS, limitMemory(env)
	addThreads(env)
	d, err := daemon.Open(cfg, o)
	if err != nil {
		return err
	}
	if opened != nil {
		if err := opened(); err != nil {
			return errors.Join(err, d.Close())
		}
	}
	return errors.Join(d.Run(ctx), d.Close())
}

func newRunCommand(run daemonFunc, here host) *cobra.Command {
	var named func(args []string) string
	var hints bool
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon",
		Long: `Run the daemon in the foreground, with the roles set in its configuration.

The configuration is read from FILE, otherwise from $WEEDD_CONFIG, otherwise from
/etc/weedd/weedd.toml. Environment variables override keys: WEEDD_MASTER_HTTP sets
http in [master]. Unknown keys and invalid values are errors, and all errors are
reported together.

Without a file, the node is configured by environment variables alone, if WEEDD_ROLES is
set. It then also reads MinIO's MINIO_ROOT_USER, MINIO_ROOT_PASSWORD and
MINIO_DEFAULT_BUCKETS.

On a host that was never configured, run starts a single trial node without S3, which
listens on 127.0.0.1 only and keeps its data in ./weedd-data. It refuses to do so if
/etc/weedd or /var/lib/weedd is not empty, or if any other WEEDD_... variable is set: a
host that has lost its configuration must not come up as a new, empty cluster.

SIGTERM and SIGINT stop the daemon gracefully: it hands over leadership and finishes
requests in flight. A second signal stops it immediately. If it has not stopped 15 s
after limits.stop, for example because a disk hangs, the process exits anyway.

SIGHUP reloads the configuration. The daemon applies the changes that need no restart,
and logs the others.

Exit codes: 0 after a requested stop, 1 after a failure, 2 if the command line or the
configuration is invalid.`,
		Example: `  weedd run
  weedd run configs/one-node.toml
  WEEDD_LOG_LEVEL=debug weedd run
  WEEDD_ROLES=master,volume WEEDD_DATA=./data WEEDD_ADDRESS=127.0.0.1 weedd run
  kill -HUP $(pidof weedd)   # reload the configuration`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("hints") {
				hints = command.IsTerminal(cmd.OutOrStdout())
			}
			p, err := here.process(named(args), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return p.foreground(cmd, hints, run)
		},
	}
	named = acceptConfigOperand(cmd)
	cmd.Flags().BoolVar(&hints, "hints", false, "suggest next steps when the daemon is ready (default: on a terminal)")
	return cmd
}

// process returns the process to run with the named configuration file, if any.
func (h host) process(named string, stderr io.Writer) (*process, error) {
	path := config.Locate(named, h.config, h.env)
	p := &process{path: path, name: nameOfKey, load: func() (config.Config, error) { return config.Load(path, h.env) }}
	if !h.hasConfig(named) {
		return p, h.configureTrial(p, stderr)
	}
	return p, nil
}

// A process runs one daemon and handles signals for it.
type process struct {
	path    string
	load    func() (config.Config, error)
	name    func(key string) string // returns the name by which the user sets a key, for messages
	opened  func() error            // see daemonFunc
	signals <-chan os.Signal
	stderr  io.Writer
	hints   io.Writer // nil for none

	cfg     atomic.Pointer[config.Config] // in effect; changed by reloads
	secrets daemon.Secrets                // as at the start
	log     *slog.Logger
	logging *logControl
}

// foreground runs the daemon as cmd, with the signals that this program receives.
func (p *process) foreground(cmd *cobra.Command, hints bool, run daemonFunc) error {
	ctx := cmd.Context()
	if listen := command.EnvOf(ctx).Signals; listen != nil {
		p.signals = listen()
		if ctx.Err() != nil { // a signal came before p could hear it
			return context.Cause(ctx)
		}
		ctx = context.WithoutCancel(ctx) // p handles signals itself
	}
	p.stderr = cmd.ErrOrStderr()
	if hints {
		p.hints = cmd.OutOrStdout()
	}
	return p.run(ctx, run)
}

// run loads the configuration, and runs the daemon until it ends. SIGHUP reloads the configuration,
// and any other signal begins the planned stop. If a stop or a failure takes too long, run returns
// without waiting for the daemon.
func (p *process) run(ctx context.Context, serve daemonFunc) error {
	cfg, err := p.load()
	if err != nil {
		return err
	}
	besideMinIO, err := p.checkData(cfg)
	if err != nil {
		return err
	}
	p.cfg.Store(&cfg)
	p.secrets, _ = daemon.ReadSecrets(cfg) // the daemon reads them too, and fails with the error
	p.log, p.logging = newLog(p.stderr, cfg.Log)
	reload := make(chan func() config.Config, 1)
	failing := make(chan error, 1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	version := buildVersion(command.EnvOf(ctx)).Version
	place := slog.String("data", cfg.Data)
	if cfg.HasDisks() {
		place = slog.Any("disks", cfg.Disks)
	}
	p.log.Info("starting", "version", version, "config", p.path, "roles", cfg.Roles.String(), "address", cfg.Address, place)
	if !cfg.HasDisks() && cfg.Has(cluster.RoleMaster) {
		if place := datadir.Temporary(cfg.Data); place != "" {
			p.log.Warn("this master's state is "+place+"; if all masters lose theirs, the cluster stops until you run weedd takeover; set "+p.name("data")+" to a lasting directory", "data", cfg.Data)
		}
	}
	if !cfg.HasDisks() { // otherwise the supervisor does, which knows of a conversion
		for _, note := range cfg.IgnoredNotes() {
			p.log.Warn("a setting is ignored", "why", note)
		}
	}
	for _, note := range cfg.MountedKeyNotes() {
		p.log.Warn("a key is not private", "why", note)
	}
	if besideMinIO != "" {
		p.log.Warn(besideMinIO)
	}
	if !cfg.HasDisks() {
		for _, warning := range datadir.CheckPool(cfg.Data) {
			p.log.Warn(warning)
		}
	}
	if len(cfg.S3.Ignored) > 0 {
		p.log.Warn("variables of MinIO have no effect here; a key and buckets are declared with WEEDD_S3_ACCESS_KEY, WEEDD_S3_SECRET_KEY and WEEDD_S3_BUCKETS, and CONTAINERS.md has the counterparts of others", "variables", cfg.S3.Ignored)
	}
	o := daemon.Options{Log: p.log, Version: version, Reload: reload, Failing: func(err error) { failing <- err }}
	o.Ready = func() { p.announceReady(guide{cfg, command.EnvOf(ctx).Program}) }
	o.ReadyAwaitsS3 = p.hints != nil // so that the hints come after the log of the start
	done := make(chan error, 1)
	go func() { done <- serve(ctx, cfg, o, p.opened) }()
	var limit time.Duration // time limit of the stop; 0 for none
	var late <-chan time.Time
	for {
		select {
		case err := <-done:
			if !cfg.HasDisks() {
				err = datadir.WithPoolRemedy(err, cfg.Data)
			}
			said := p.reportEnd(ctx, cfg.WithReadRemedy(err))
			if said != nil && strings.Contains(err.Error(), syscall.EADDRINUSE.Error()) { // gossip returns only the text of the error
				return cmp.Or(checkPortsFree(cfg, p.name), said)
			}
			return said
		case <-late:
			return p.reportEnd(ctx, fmt.Errorf("the daemon did not stop within limits.stop (%v) plus %v, most likely because a disk hangs; exiting now; no acknowledged write is lost", limit, daemon.StopGrace))
		case err := <-failing:
			p.log.Error("stopping: this node cannot continue", "err", err)
			late = time.After(daemon.StopGrace)
		case s := <-p.signals:
			if s == syscall.SIGHUP {
				select {
				case reload <- p.reloadConfig:
				default: // a pending reload will read the newest file
				}
				continue
			}
			p.log.Info("stopping; a second signal stops immediately", "signal", s.String())
			cancel()
			limit = p.cfg.Load().Limits.Stop
			late = time.After(limit + daemon.StopGrace)
		}
	}
}

// checkData looks at the data directory before a start. The disks of a host that has several are left to their workers.
func (p *process) checkData(cfg config.Config) (warning string, err error) {
	if cfg.HasDisks() {
		return "", nil
	}
	if err := diskset.CheckNoDiskOfASet(cfg); err != nil {
		return "", command.UsageError("%w", err)
	}
	if _, err := os.Stat(cfg.Data); errors.Is(err, fs.ErrNotExist) { // a new node that cannot start leaves no files behind
		if err := checkPortsFree(cfg, p.name); err != nil {
			return "", err
		}
	}
	isNew, _ := datadir.IsNew(os.Stat, cfg.Data) // the daemon reports a directory that it cannot use
	if err := p.checkMounts(cfg, isNew); err != nil {
		return "", command.UsageError("%w", err)
	}
	besideMinIO, err := datadir.CheckForMinIO(os.Stat, cfg.Data, isNew)
	if err != nil {
		return "", command.UsageError("%w", err)
	}
	return besideMinIO, nil
}

// checkMounts refuses a new node on a mount that cannot keep a store. One that lives there gets a warning, so that
// its data can be moved.
func (p *process) checkMounts(cfg config.Config, isNew bool) error {
	dirs := []string{cfg.Data}
	for _, disk := range cfg.Volume.Disks {
		dirs = append(dirs, disk.Path)
	}
	for _, dir := range dirs {
		err := datadir.CheckMount(dir)
		if err != nil && isNew {
			return err
		}
		if err != nil {
			p.log.Warn("a directory is unfit", "why", err)
		}
	}
	return nil
}

// reportEnd reports how the daemon ended. The end of the context, after a signal, is no
// failure.
func (p *process) reportEnd(ctx context.Context, err error) error {
	if err == nil || err == ctx.Err() {
		p.log.Info("stopped")
		return nil
	}
	if command.ExitCode(err) == command.ExitUsage { // it has several lines, and nothing has run
		return err
	}
	p.log.Error("stopped by a failure", "err", err)
	return &reportedError{err}
}

// reloadConfig reloads the configuration and returns the one now in effect. An invalid one
// changes nothing.
func (p *process) reloadConfig() config.Config {
	next, err := p.load()
	if err != nil {
		p.logConfigErrors(err)
		return *p.cfg.Load()
	}
	old := *p.cfg.Load()
	live, restart := config.Diff(old, next)
	cfg := config.Live(old, next)
	p.cfg.Store(&cfg)
	p.logging.set(cfg.Log)
	p.log.Info("configuration reloaded", "config", p.path, "changed", live)
	secrets, err := daemon.ReadSecrets(next)
	if err != nil {
		p.log.Warn("a key cannot be read, so the next start would fail", "err", err)
	}
	for _, key := range p.secrets.Changed(secrets) {
		if !slices.Contains(restart, key) {
			restart = append(restart, key)
		}
	}
	if len(restart) > 0 {
		p.log.Warn("some changes need a restart and are not in effect", "keys", restart)
	}
	return cfg
}

// logConfigErrors logs each error in a configuration.
func (p *process) logConfigErrors(err error) {
	var faults *config.Error
	if !errors.As(err, &faults) {
		p.log.Error("configuration not reloaded", "config", p.path, "err", err)
		return
	}
	for _, c := range faults.Complaints {
		p.log.Error("configuration not reloaded", "config", p.path, "fault", c.Error())
	}
}

// announceReady prints suggestions for what to type next if hints are on; otherwise it logs the
// address of the web page.
func (p *process) announceReady(g guide) {
	if p.hints == nil {
		p.log.Info("ready", g.addresses()...)
		return
	}
	fmt.Fprint(p.hints, g.text())
}
