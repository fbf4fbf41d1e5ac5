// Package fix leads a person through an emergency, for weedd fix.
//
// A master names a remedy for each problem that has one, and this package has the procedure: it asks what only a
// person knows, shows the cost, runs another command of weedd, and looks at the status again. It keeps nothing between
// runs. The status comes from the network, so none of its text is executed.
package fix

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/config"
)

// Options are the surroundings of a run, apart from the command.Env of its context.
type Options struct {
	Masters []string
	Host    Host

	Backup         string // its directory or bucket; "" to look in BackupSettings, and then ask
	BackupFlags    command.BackupFlags
	BackupSettings string // the file of the nightly backup

	// Ask returns what the person types; nil without a terminal.
	Ask func(context.Context, Question) (string, error)
	// Execute runs another command of weedd, which prints its own error.
	Execute func(ctx context.Context, env command.Env, args []string) error
}

// Host is the host on which fix runs.
type Host struct {
	Config   config.Config
	NoConfig error    // why Config is not known
	Flags    []string // that give weedd recover the same configuration
	Service  Service  // nil if the person stops and starts weedd
}

// Service is the daemon of this host.
type Service interface {
	Start(context.Context) error
	Stop(context.Context) error
	IsRunning(context.Context) bool
}

// A procedure carries out one kind of remedy.
type procedure struct {
	kind     cluster.RemedyKind
	carryOut func(*run, step) error
}

// procedures are in the order in which they are due: what may bring data back, masters, hosts and disks, volumes,
// objects, and deletion last.
var procedures = []procedure{
	{cluster.ReturnDisk, (*run).returnDisk},
	{cluster.RescueDisk, (*run).rescueDisk},
	{cluster.RecoverMasters, (*run).recoverMasters},
	{cluster.RecoverMetadata, (*run).recoverMetadata},
	{cluster.EmptyMetadata, (*run).recoverMetadata},
	{cluster.GiveUpNodes, (*run).giveUpNodes},
	{cluster.DrainDisk, (*run).drainDisk},
	{cluster.ExchangeDisk, (*run).exchangeDisk},
	{cluster.UseDisk, (*run).useDisk},
	{cluster.ReplaceDisk, (*run).replaceDisk},
	{cluster.GiveUpDisk, (*run).replaceDisk},
	{cluster.TakeOverVolumes, (*run).takeOver},
	{cluster.MergeForks, (*run).mergeForks},
	{cluster.GiveUpCopies, (*run).giveUpCopies},
	{cluster.SearchDisks, (*run).repairObjects},
	{cluster.RepairObjects, (*run).repairObjects},
	{cluster.SearchAgain, (*run).searchAgain},
	{cluster.RegainMetadata, (*run).regainMetadata},
}

// How a procedure ends, unless it succeeds or a command fails.
var (
	errWait       = errors.New("the run ends, because something may come back or must be done first")
	errDeclined   = errors.New("the person does not want this step now")
	errChanged    = errors.New("the step is no longer due")
	errNoTerminal = errors.New("nothing was changed, since there is no terminal to ask at; run weedd fix at one")
)

// mostChanges is how often a step may be called off and become due again, before it counts as failed.
const mostChanges = 2

// orWait turns a step that is declined into the end of the run, where no later step can do without it.
func orWait(err error) error {
	if errors.Is(err, errDeclined) {
		return errWait
	}
	return err
}

// run is one run of weedd fix.
type run struct {
	Options
	ctx context.Context
	env command.Env
	watch
	ledger

	gone   map[string]bool // the hosts and disks that the person has called gone for good
	failed []string        // the keys of the steps that have failed since the last one that succeeded
	backup *backup         // nil until it was looked for
	// What this run has offered, and done. One that has brought objects back deletes nothing.
	offeredRestore, offeredSalvage, broughtBack bool
	// What a deletion would cost beyond its preview.
	notBroughtBack []string // sentences
	restoreHasGaps bool     // the restore leaves out something that the backup has
	searchHasGaps  bool     // the salvage could not read all
}

// Run leads through all that the status has a remedy for, and then says how the store is. It returns nil if the store
// is healthy.
func Run(ctx context.Context, o Options) error {
	r := &run{Options: o, ctx: ctx, env: command.EnvOf(ctx), gone: map[string]bool{}}
	err := r.mend(procedures)
	if ctx.Err() != nil {
		r.printLedger()
		return errors.New("interrupted; run weedd fix again to go on")
	}
	if errors.Is(err, errNoTerminal) {
		return command.WithExitCode(command.ExitUsage, err)
	}
	if err != nil && !errors.Is(err, errWait) {
		return err
	}
	return r.report()
}

// mend takes each step that is due once. A step that has failed gets another try after one that has succeeded.
func (r *run) mend(procedures []procedure) error {
	if err := r.reachStore(); err != nil {
		return err
	}
	var taken []string
	changes := map[string]int{}
	for {
		next := func() (procedure, step, bool) { return r.nextStep(procedures, slices.Concat(taken, r.failed)) }
		r.settle(next)
		p, s, isDue := next()
		if !isDue {
			return nil
		}
		switch err := p.carryOut(r, s); {
		case r.ctx.Err() != nil, errors.Is(err, errWait), errors.Is(err, errNoTerminal):
			return err
		case errors.Is(err, errChanged) && changes[s.key()] < mostChanges:
			r.say("The store has changed meanwhile, so that step was not taken.")
			changes[s.key()]++
			clear(r.gone)
		case errors.Is(err, errDeclined):
			taken = append(taken, s.key())
		case err != nil:
			r.say("That step has not succeeded.")
			r.failed = append(r.failed, s.key())
		default:
			taken, r.failed = append(taken, s.key()), nil
		}
	}
}

// nextStep returns the first step that is due, apart from those with the given keys.
func (r *run) nextStep(procedures []procedure, without []string) (_ procedure, _ step, isDue bool) {
	for _, p := range procedures {
		for _, s := range r.steps {
			if s.Kind == p.kind && !slices.Contains(without, s.key()) {
				return p, s, true
			}
		}
	}
	return procedure{}, step{}, false
}

// say prints a line.
func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.env.Stdout, command.EscapeLine(fmt.Sprintf(format, args...)))
}

// begin prints the first line of a step.
func (r *run) begin(format string, args ...any) {
	r.say("")
	r.say(format, args...)
}
