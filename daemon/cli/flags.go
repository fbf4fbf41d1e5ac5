package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weedd/daemon/config"
)

// withTwoDashes gives long flags that were typed as for SeaweedFS their second dash. The parser
// would read -master=HOST as -m with the value aster=HOST.
func withTwoDashes(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil || cmd.DisableFlagParsing {
		return args
	}
	cmd.InitDefaultHelpFlag()
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(args[i], "=")
		var f *pflag.Flag
		switch {
		case strings.HasPrefix(name, "--"):
			f = cmd.Flags().Lookup(name[2:])
		case !strings.HasPrefix(name, "-"):
		case len(name) == 2:
			f = cmd.Flags().ShorthandLookup(name[1:])
		default:
			f = cmd.Flags().Lookup(name[1:])
			if f != nil {
				args[i] = "-" + args[i]
			}
		}
		if f != nil && !hasValue && f.NoOptDefVal == "" {
			i++ // its value
		}
	}
	return args
}

// acceptDayUnits makes the flags of a command read durations as the configuration does, with
// days and weeks.
func acceptDayUnits(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationFlag{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // which the help does not show
		}
	})
}

type durationFlag struct{ pflag.Value }

// Set implements pflag.Value.
func (f durationFlag) Set(s string) error {
	d, err := config.ParseDuration(s)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}
