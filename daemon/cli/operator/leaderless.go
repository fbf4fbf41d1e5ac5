package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
)

// printLeaderless prints what the first master that knows no leader can tell. It returns nil if
// there is no such master, and otherwise the error of the command.
func printLeaderless(ctx context.Context, c *client.Client, asJSON bool, out io.Writer) error {
	for _, m := range c.Masters() {
		v, err := c.Known(ctx, m)
		if err != nil || len(v.Problems) == 0 {
			continue
		}
		err = command.Print(out, asJSON, v, func() string { return knownText(v, m[strings.LastIndexByte(m, '/')+1:]) })
		return command.WithExitCode(command.ExitUnreachable, errors.Join(errors.New("no master leads"), err))
	}
	return nil
}

// printOwnDisks prints the disks of this host, if that is the one whose masters do not answer. It returns nil if it is
// not, and otherwise the error of the command.
func printOwnDisks(ctx context.Context, opt statusOptions, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, opt.timeout)
	defer cancel()
	if command.EnvOf(ctx).Dial != nil || !isThisHost(ctx, opt.masters[len(opt.masters)-1]) {
		return nil
	}
	a, err := (&diskRequester{masters: opt.masters}).call(ctx, diskset.Request{})
	if _, isStranger := errors.AsType[diskset.StrangerError](err); isStranger { // as is weedd without its unit and all its disks
		return command.WithExitCode(command.ExitUnreachable, fmt.Errorf("no master answers, and the disks may not be mounted: %w", err))
	}
	masters := slices.DeleteFunc(a.Members(), func(d cluster.HostDisk) bool { return !d.Master })
	if err != nil || len(a.Faulty()) == 0 {
		return nil
	}
	v := cluster.View{Disks: &a.HostDisks, Problems: a.FaultProblems()}
	switch {
	case len(a.Masters) > 0:
		v.Problems = append(v.Problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "only other hosts have masters now", Command: "weedd status --master " + volume.ShellQuote(a.Masters[0])})
	case len(masters) == a.MetadataCopies():
		v.Problems = a.ProblemsWithoutLeader(a.MastersWithState(), a.MetadataCopies())
	}
	err = command.Print(out, opt.json, v, func() string {
		command.EscapeLines(&v)
		var b strings.Builder
		printProblems(&b, v.Problems, true)
		return diskTable(*v.Disks, "") + b.String()
	})
	return command.WithExitCode(command.ExitUnreachable, errors.Join(errors.New("no master answers"), err))
}

// isThisHost reports whether the address of a master is one of this host's.
func isThisHost(ctx context.Context, master string) bool {
	master = strings.TrimSuffix(master, "/")
	host, _, _ := net.SplitHostPort(master[strings.LastIndexByte(master, '/')+1:])
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // a name that is unknown is not this host's
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), ip.String()+"/") })
	})
}

// knownText is viewText for what one master knows. That includes nothing about volumes.
func knownText(v cluster.View, master string) string {
	command.EscapeLines(&v)
	isOnlyDisks := v.IsOnlyDisks()
	v = v.WithMountPoints()
	var b strings.Builder
	t := command.NewTable(&b)
	fmt.Fprintf(t, "cluster\t%s\t%s\n", command.OrDash(v.ClusterID), v.Health())
	fmt.Fprintf(t, "leader\tnone; this is what master %s knows\n", master)
	printObjects(t, v)
	printFloating(t, v)
	t.Flush()
	printS3(&b, v)
	if isOnlyDisks {
		printDisks(&b, v)
	} else {
		printMasters(&b, v)
	}
	if len(v.Nodes) > 0 && !isOnlyDisks {
		b.WriteString("\n")
		t = command.NewTable(&b)
		fmt.Fprintln(t, "VOLUME SERVER\tNODE\tSTATE")
		for _, n := range v.Nodes {
			state := "away"
			if n.Alive {
				state = "alive"
			}
			fmt.Fprintf(t, "%s\t%s\t%s\n", command.OrDash(n.URL), n.ID, state)
		}
		t.Flush()
	}
	printProblems(&b, v.Problems, true)
	return b.String()
}
