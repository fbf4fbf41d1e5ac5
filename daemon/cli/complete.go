package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/volume"
)

// completionTimeout is how long completion may wait for a master after a press of the tab
// key.
var completionTimeout = 500 * time.Millisecond

// completedVolumes is the most volumes that completion offers. All those of a large cluster would not
// arrive in time.
const completedVolumes = 1000

// completer returns the candidates for an argument, after the words args. Text after a tab
// describes a candidate.
type completer func(v cluster.View, args []string) []string

// operandCompleters maps the words in usage lines to their candidates.
var operandCompleters = map[string]completer{
	"NODE": completeNodes, "DIRECTORY": completeDirectories, "MASTER": completeMasters, "VOLUME": completeVolumes,
	"COLLECTION": completeCollections, "REPLICATION": completeReplications,
	"ID": func(cluster.View, []string) []string { return nil }, // no candidates, and no file names either
}

var flagCompleters = map[string]completer{"collection": completeCollections, "replication": completeReplications}

// addCompletion adds completion of names in the cluster to a command with the flag --master.
func addCompletion(cmd *cobra.Command) {
	if cmd.Flags().Lookup("master") == nil {
		return
	}
	if of := command.OperandsOf(cmd); len(of.Names) > 0 {
		cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			i := len(args)
			if of.Repeats {
				i = min(i, len(of.Names)-1)
			}
			if i >= len(of.Names) {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			if o := operandCompleters[of.Names[i]]; o != nil {
				return completeFromView(cmd, args, o)
			}
			return nil, cobra.ShellCompDirectiveDefault
		}
	}
	for name, o := range flagCompleters {
		if cmd.Flags().Lookup(name) == nil {
			continue
		}
		err := cmd.RegisterFlagCompletionFunc(name, func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			return completeFromView(cmd, args, o)
		})
		if err != nil {
			panic(err) // only if the flag is missing or already has completion
		}
	}
}

// completeFromView uses the first view that any master returns. Without one in time it offers
// nothing.
func completeFromView(cmd *cobra.Command, args []string, o completer) ([]string, cobra.ShellCompDirective) {
	masters, err := cmd.Flags().GetStringSlice("master")
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	views := make(chan cluster.View, len(masters))
	for _, m := range masters { // in parallel, because one that hangs would use up the time
		c, err := command.NewClient(ctx, client.Options{Masters: []string{m}})
		if err != nil {
			continue
		}
		asking.Go(func() {
			defer c.Close()
			if v, err := c.Summary(ctx, cluster.ViewQuery{Limit: completedVolumes}); err == nil {
				views <- v
			}
		})
	}
	select {
	case v := <-views:
		return o(v, args), cobra.ShellCompDirectiveNoFileComp
	case <-ctx.Done():
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

func completeNodes(v cluster.View, _ []string) (all []string) {
	for _, n := range v.Nodes {
		is := map[bool]string{true: "up", false: "down"}[n.Alive]
		all = append(all, fmt.Sprintf("%s\tnode %s, %s", n.URL, n.ID, is), fmt.Sprintf("%s\t%s, %s", n.ID, n.URL, is))
	}
	return all
}

// completeDirectories offers the directories of the node given before.
func completeDirectories(v cluster.View, args []string) (all []string) {
	for _, n := range v.Nodes {
		if args[0] != n.URL && args[0] != string(n.ID) {
			continue
		}
		for _, d := range n.Disks {
			all = append(all, d.Dir)
		}
	}
	return all
}

func completeMasters(v cluster.View, _ []string) (all []string) {
	for _, m := range v.Masters {
		is := map[bool]string{true: "up", false: "down"}[m.Alive]
		all = append(all, fmt.Sprintf("%s\tnode %s, %s", m.Address, m.ID, is), fmt.Sprintf("%s\t%s, %s", m.ID, m.Address, is))
	}
	return all
}

func completeVolumes(v cluster.View, args []string) (all []string) {
	for _, x := range v.Volumes {
		if number := x.Entry.Volume.String(); !slices.Contains(args, number) {
			all = append(all, fmt.Sprintf("%s\t%s, %s", number, command.OrDash(x.Entry.Spec.Collection), x.Entry.Spec.Placement))
		}
	}
	return all
}

func completeCollections(v cluster.View, _ []string) []string {
	names := map[string]bool{}
	for _, g := range summary.Adopted(v.Summary.Groups) {
		if c := g.Spec.Collection; c != "" {
			names[c] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func completeReplications(v cluster.View, _ []string) []string {
	codes := map[string]string{"000": "one copy", "001": "two copies on two hosts", "010": "two copies on two racks", "100": "two copies in two data centers"}
	for _, g := range summary.Adopted(v.Summary.Groups) {
		if p := g.Spec.Placement; codes[p.String()] == "" {
			codes[p.String()] = volume.Count(p.Copies(), "copy")
		}
	}
	var all []string
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		all = append(all, code+"\t"+codes[code])
	}
	return all
}
