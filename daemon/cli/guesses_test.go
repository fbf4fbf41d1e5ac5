package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestGuessesThatMeanTheSameWork(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"s3 key ls":                           "s3 key list",
		"s3 keys list --json":                 "s3 key list",
		"s3 key create app":                   "s3 key add app",
		"s3 key rm app":                       "s3 key remove app",
		"s3 key delete app":                   "s3 key remove app",
		"s3 buckets ls":                       "s3 bucket list",
		"s3 bucket create photos --owner app": "s3 bucket add photos",
		"s3 bucket delete photos":             "s3 bucket remove photos",
		"s3 target ls":                        "s3 target list",
		"s3 target rm thumbs":                 "s3 target remove thumbs",
		"master rm node-2":                    "master remove node-2",
		"collection rm pics":                  "collection delete pics",
		"volume ls /mnt":                      "volume list /mnt",
		"list s3://photos":                    "ls s3://photos",
		"backup list /b":                      "backup list /b",

		// An operand stays one, although it reads like an alias.
		"s3 bucket create rm": "s3 bucket add rm",
		"s3 key remove ls":    "s3 key remove ls",
		"s3 watch delete":     "s3 watch delete",
		"ls list":             "ls list",
		"backup ls":           "backup ls",
	} {
		cmd, args, err := newRoot(Env{}).Find(strings.Fields(line))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		got := strings.Join(append([]string{cmd.CommandPath()}, cmd.Flags().Args()...), " ")
		if err != nil || got != "weedd "+want {
			t.Errorf("weedd %s runs %s (%v), want weedd %s", line, got, err, want)
		}
	}
}

func TestOtherGuessesNameTheCommandInTheirFirstLine(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"s3 ls":                         "weedd s3 bucket list",
		"s3 ls s3://photos --recursive": "weedd ls s3://BUCKET",
		"s3 mb s3://photos":             "weedd s3 bucket add",
		"s3 rb s3://photos --force":     "weedd s3 bucket remove",
		"s3 cp a s3://photos/":          "an S3 client",
		"s3 rm s3://photos --recursive": "an S3 client",
		"rm s3://photos/a":              "an S3 client",
		"admin info":                    "weedd status",
		"admin user add app secret":     "weedd s3 key add",
		"admin heal":                    "weedd repair",
		"serve /data":                   "weedd run",
		"server -dir=./1":               "weedd weed server",
		"key create app":                "weedd s3 key add",
		"bucket create photos":          "weedd s3 bucket add",
		"bucket allow --read photos":    "weedd s3 key set",
		"s3 key info app":               "weedd s3 key list",
		"layout show":                   "weedd status",
		"node ls":                       "weedd status",
		"node rm node-2":                "weedd drain",
		"get nodes":                     "weedd status",
		"logs -f":                       "weedd events",
		"config view":                   "weedd config show",
		"delete weedd-manifest.jsonl":   "weedd rm",
		"collection ls":                 "weedd ls",
		"backup ls /mnt/backup":         "weedd backup list",
		"backup create /mnt/backup":     "weedd backup DIR",
	} {
		code, stdout, stderr := weedd(strings.Fields(line)...)
		if first, _, _ := strings.Cut(stderr, "\n"); code != 2 || stdout != "" || !strings.Contains(first, want) {
			t.Errorf("weedd %s: exit code %d\n%s%swant 2, and %q", line, code, stdout, stderr, want)
		}
	}
}

// A new command with the name of a guess would have its own errors hidden.
func TestGuessesAreNoCommandsButNameSome(t *testing.T) {
	t.Parallel()
	quoted := regexp.MustCompile("`weedd ([^`]*)`")
	for _, g := range guesses {
		for typed := range strings.SplitSeq(g.typed, ", ") {
			if _, rest, _ := newRoot(Env{}).Find(strings.Fields(typed)); len(rest) == 0 {
				t.Errorf("weedd %s is a command", typed)
			}
		}
		named := quoted.FindAllStringSubmatch(g.instead, -1)
		if len(named) == 0 {
			t.Errorf("%q names no command", g.instead)
		}
		for _, m := range named {
			if err := understood(strings.Fields(m[1])); err != nil {
				t.Errorf("%s: %v", m[0], err)
			}
		}
	}
}

func TestHelpListsEveryCommandUnderATask(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"help":      `(?s)s3 bucket add.*Available Commands: S3\n  s3 .*\n  status .*Available Commands: SeaweedFS\n  weed [^\n]*\n\nFlags:`,
		"s3 --help": `(?s)Available Commands: access and buckets\n  bucket `,
	} {
		_, help, _ := weedd(strings.Fields(line)...)
		if !regexp.MustCompile(want).MatchString(help) || strings.Contains(help, "Additional Commands") {
			t.Errorf("weedd %s has a command that groupByTask lacks, or does not match %s:\n%s", line, want, help)
		}
	}
}
