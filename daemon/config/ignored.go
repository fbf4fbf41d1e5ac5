package config

import (
	"fmt"
	"slices"
)

// ignoredWithDisks lists the keys that the node of a disk does not take from its host, each with the reason.
var ignoredWithDisks = []struct {
	keys []string
	why  string
}{
	{[]string{"data"}, "everything is kept on those disks"},
	{[]string{disksKey}, "to use another disk, mount it at a path of that key, and run weedd disk add"},
	{[]string{"name"}, "the node of each disk has a name of its own"},
	{[]string{"internal.port", "gossip.port"}, "disk_ports takes its place"},
	{[]string{"master.expect", "master.alone_after"}, "the masters of those disks begin the cluster together"},
	{[]string{"grpc.ca", "grpc.cert", "grpc.key", "grpc.names", "grpc.master_names", "grpc.volume_names"}, "such a host has no gRPC"},
}

// ignoredWithoutDisks lists the keys that only a host with the key disks reads.
var ignoredWithoutDisks = []string{"disks_trial", "disks_survive", "disk_ports"}

// IgnoredNotes has a sentence for each key that differs from its default, but has no effect because the key disks is set, or is not.
// It does not know of a conversion, whose old node still uses some of them.
func (c Config) IgnoredNotes() (notes []string) {
	if !c.HasDisks() {
		for _, name := range c.changedAmong(ignoredWithoutDisks) {
			notes = append(notes, name+" has no effect without the key disks")
		}
		return notes
	}
	for _, ignored := range ignoredWithDisks {
		for _, name := range c.changedAmong(ignored.keys) {
			notes = append(notes, name+" has no effect with the key disks: "+ignored.why)
		}
	}
	return notes
}

// changedAmong returns those of the keys that the operator has changed from the default, and that have no other use.
func (c Config) changedAmong(names []string) []string {
	usual := Default()
	usual.Volume.Disks = []Disk{c.DefaultDisk()}
	if c.NoFile { // weedd server derives these from its first disk
		usual.Data, usual.Volume.Disks = c.Data, c.Volume.Disks
	}
	if len(c.Gossip.Join) > 0 { // its entries without a port get this one
		usual.Gossip.Port = c.Gossip.Port
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		k, _ := findKey(name)
		return fmt.Sprint(k.value(c)) == fmt.Sprint(k.value(usual)) // an empty list equals a missing one
	})
}
