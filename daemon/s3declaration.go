package daemon

import (
	"context"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/daemon/masterrole"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/declaration"
	"weedd/volume/base/textfile"
)

// strayNotes warns of quotes or a comment in a declared secret. They stay, since clients may use them.
func strayNotes(d declaration.Declaration) (notes []string) {
	if d.Key != nil && textfile.Stray(d.Key.Secret) != "" {
		notes = append(notes, "the secret of s3.access_key "+textfile.Stray(d.Key.Secret)+" (an env file of Docker keeps all that follows the =); "+
			"give clients exactly this secret, or declare another")
	}
	for _, k := range d.Keys {
		if stray := textfile.Stray(k.Secret); stray != "" {
			notes = append(notes, fmt.Sprintf("the secret of the declared key %q %s; give clients exactly this secret, or declare another", k.Name, stray))
		}
	}
	return notes
}

// newApplier returns what adds the keys and the buckets that the configuration declares.
func (d *Daemon) newApplier(store metadata.Store) *declaration.Applier {
	for _, note := range strayNotes(d.s3.declared) {
		d.log.Warn(note)
	}
	for _, warning := range d.s3.declared.Warnings() {
		d.log.Warn("a part of a declared policy has no effect", "problem", warning)
	}
	return declaration.NewApplier(declaration.Options{
		Declaration: d.s3.declared, Metadata: store, Note: d.noteDeclared, Log: d.log,
		HasLeader:  func() bool { return len(d.master.Reasons()) == 0 },
		IsOnlyHost: d.hasAllMasters,
	})
}

// hasAllMasters reports whether all masters have this one's configuration: it is alone, or they are on the disks of its host.
func (d *Daemon) hasAllMasters() bool {
	masters := masterrole.SeatOf(d.master.Role).MasterIDs()
	if len(masters) <= 1 || d.opts.HostDisks == nil {
		return len(masters) == 1
	}
	disks := d.opts.HostDisks()
	return !slices.ContainsFunc(masters, func(id cluster.NodeID) bool { return !disks.Has(id) })
}

// noteConfigured is noteDeclared for the rest of the configuration.
func (d *Daemon) noteConfigured(ctx context.Context, change metadata.Report) {
	d.log.Info("the configuration was applied", "change", change.Event)
	d.auditedMetadata().Record(cluster.WithRequester(ctx, d.cfg.Address), change)
}

// noteDeclared records a change that the declaration has made, as an admin's change is recorded: in
// the log, the events and the audit log.
func (d *Daemon) noteDeclared(ctx context.Context, change metadata.Report) {
	d.log.Info("the declaration was applied", "change", change.Event)
	d.auditedMetadata().Record(cluster.WithRequester(ctx, d.cfg.Address), change)
}
