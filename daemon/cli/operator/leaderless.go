package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/client"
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

// knownText is viewText for what one master knows. That includes nothing about volumes.
func knownText(v cluster.View, master string) string {
	command.EscapeLines(&v)
	isOnlyDisks := v.IsOnlyDisks()
	v = v.WithMountPoints()
	var b strings.Builder
	t := command.NewTable(&b)
	fmt.Fprintf(t, "cluster\t%s\t%s\n", command.OrDash(v.ClusterID), v.Health())
	fmt.Fprintf(t, "leader\tnone; this is what master %s knows\n", master)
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
