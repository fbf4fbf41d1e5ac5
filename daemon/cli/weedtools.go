package cli

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"weedd/daemon/cli/command"
	"weedd/daemon/cli/transfer"
	"weedd/daemon/client"
	"weedd/daemon/config/weedflags"
	"weedd/volume"
	"weedd/volume/store/offline"
)

// weedTool runs a SeaweedFS command that is not a daemon, or says what to use instead.
// known is false if SeaweedFS has no such command.
func weedTool(ctx context.Context, name string, args []string) (code int, known bool) {
	env := command.EnvOf(ctx)
	stdout, stderr := command.Escaping(env.Stdout), command.Escaping(env.Stderr)
	if name == "s3" && len(args) > 0 && !strings.HasPrefix(args[0], "-") { // weedd's own: SeaweedFS's has only flags
		return 0, false
	}
	if instead := weedInstead[name]; instead != "" {
		if name == "filer" && slices.ContainsFunc(args, turnsOnS3) {
			instead = weedflags.S3Advice
		}
		fmt.Fprintf(stderr, "weed %s: %s\n", name, instead)
		return command.ExitUsage, true
	}
	begin := weedTools[name]
	if begin == nil {
		return 0, false
	}
	f := &toolFlags{out: stdout, errOut: stderr}
	f.Init("weed "+name, flag.ContinueOnError)
	f.SetOutput(io.Discard)
	run := begin(f)
	err := f.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintf(stdout, "Usage: weed %s %s\n", name, f.usage)
		f.SetOutput(stdout)
		f.PrintDefaults()
		return command.ExitOK, true
	case err != nil:
		fmt.Fprintf(stderr, "weed %s: %v\nTry: weed %[1]s -h\n", name, err)
		return command.ExitUsage, true
	case len(f.refused) > 0:
		for _, text := range f.refused {
			fmt.Fprintf(stderr, "weed %s: %s\n", name, text)
		}
		return command.ExitUsage, true
	}
	err = run(ctx, f.Args())
	if err == nil {
		return command.ExitOK, true
	}
	if with := exitWith(0); errors.As(err, &with) {
		return int(with), true
	}
	fmt.Fprintf(stderr, "weed %s: %v\n", name, err)
	return command.ExitCode(err), true
}

func turnsOnS3(arg string) bool {
	return strings.TrimSuffix(strings.TrimLeft(arg, "-"), "=true") == "s3"
}

// toolFlags are the flags of one command. Like SeaweedFS, package flag accepts one dash
// or two, and = or a space before the value.
type toolFlags struct {
	flag.FlagSet
	out, errOut io.Writer
	usage       string
	refused     []string
}

// unsupported defines a flag of SeaweedFS that weedd accepts only with the value accepted. Any
// other value fails the command with the message instead.
func (f *toolFlags) unsupported(name, accepted, instead string) {
	usage := strings.ReplaceAll(instead, "`", `"`) // package flag takes text in backquotes for the name of the value
	f.Var(&unsupportedFlag{f, name, accepted, instead}, name, "not supported: "+usage)
}

// ignored defines flags that have no effect.
func (f *toolFlags) ignored(why string, names ...string) {
	for _, name := range names {
		f.Bool(name, false, "no effect: "+why)
	}
}

type unsupportedFlag struct {
	f                       *toolFlags
	name, accepted, instead string
}

func (r *unsupportedFlag) String() string { return "" }

// IsBoolFlag allows boolean flags without a value.
func (r *unsupportedFlag) IsBoolFlag() bool { return r.accepted == "true" || r.accepted == "false" }

// Set implements flag.Value.
func (r *unsupportedFlag) Set(s string) error {
	if s != r.accepted {
		r.f.refused = append(r.f.refused, fmt.Sprintf("-%s: %s", r.name, r.instead))
	}
	return nil
}

// weedTools define their flags, and return the function that runs the command with its
// arguments.
var weedTools map[string]func(*toolFlags) func(context.Context, []string) error

func init() { // avoids an initialisation cycle, because some commands run others
	weedTools = map[string]func(*toolFlags) func(context.Context, []string) error{
		"upload": weedUpload, "download": weedDownload, "version": weedVersion, "benchmark": weedBenchmark, "fix": weedFix, "export": weedExport,
	}
}

const (
	useSeaweedFS = "use SeaweedFS's own program, which works with weedd; run it by its full path and point it at any master, as in `/opt/seaweedfs/weed filer -master=HOST:9333`"
	noQueue      = "weedd has no message queues"
)

// weedInstead says what to use in place of all other commands.
var weedInstead = map[string]string{
	"admin":                  "use `weedd status` or the web page on any master's port; SeaweedFS's own program, run by its full path, works too",
	"autocomplete":           "`weedd completion bash` prints a completion script; zsh and fish are supported too",
	"autocomplete.uninstall": "remove the file that `weedd completion` was written to",
	"backup":                 "`weedd backup DIR` backs up the whole cluster, and `weedd volume export DIR --volume N` writes one volume to a tar file; SeaweedFS's own program, run by its full path, works too",
	"compact":                "volumes are compacted automatically; to compact them now, run `curl http://MASTER:9333/vol/vacuum`",
	"filer":                  useSeaweedFS,
	"filer.backup":           useSeaweedFS,
	"filer.cat":              useSeaweedFS,
	"filer.copy":             useSeaweedFS,
	"filer.meta.backup":      useSeaweedFS,
	"filer.meta.scan":        useSeaweedFS,
	"filer.meta.tail":        useSeaweedFS,
	"filer.remote.gateway":   useSeaweedFS,
	"filer.remote.sync":      useSeaweedFS,
	"filer.replicate":        useSeaweedFS,
	"filer.sync":             useSeaweedFS,
	"filer.sync.verify":      useSeaweedFS,
	"fuse":                   useSeaweedFS,
	"iam":                    useSeaweedFS,
	"master.follower":        "every master answers lookups; start another master with `weed master -peers=MASTER:9333`",
	"mini":                   "`weed server -dir=DIR` starts a master and a volume server; weedd does not include mini's other services",
	"mount":                  useSeaweedFS,
	"mq.agent":               noQueue,
	"mq.broker":              noQueue,
	"mq.kafka.gateway":       noQueue,
	"s3":                     weedflags.S3Advice,
	"scaffold":               "`weedd config default` prints weedd's only configuration file, with every key explained",
	"sftp":                   useSeaweedFS,
	"shell":                  useSeaweedFS,
	"update":                 "install a newer package, or replace this program with a newer one, and restart the hosts one at a time",
	"webdav":                 useSeaweedFS,
	"worker":                 "the cluster maintains itself, without workers",
}

// weedMasters parses the value of -master. SeaweedFS may append the gRPC port after a
// dot.
func weedMasters(list string) []string {
	masters := strings.Split(list, ",")
	for i, m := range masters {
		if host, ports, hasPort := strings.CutLast(m, ":"); hasPort {
			port, _, _ := strings.Cut(ports, ".")
			masters[i] = host + ":" + port
		}
	}
	return masters
}

// expandHome expands a ~ that the shell has left, as in -dir=~/pics.
func expandHome(ctx context.Context, path string) string {
	if rest, ok := strings.CutPrefix(path, "~"); ok && (rest == "" || rest[0] == '/') {
		if dir := command.EnvOf(ctx).Getenv("HOME"); dir != "" {
			return dir + rest
		}
	}
	return path
}

// weedStored is one file in the output of weed upload.
type weedStored struct {
	FileName string `json:"fileName,omitempty"`
	URL      string `json:"url,omitempty"` // without a scheme
	FID      string `json:"fid,omitempty"`
	Size     int64  `json:"size,omitempty"`
	Error    string `json:"error,omitempty"`
}

func weedUpload(f *toolFlags) func(context.Context, []string) error {
	f.usage = "[-flag=value ...] FILE...\n       weed upload -dir=DIR [-include=*.pdf]"
	master := f.String("master", "localhost:9333", "masters, as `host:port,...`")
	dir := f.String("dir", "", "store all files below this `directory`, and print a line for each")
	include := f.String("include", "", "with -dir, store only files whose names match, such as *.pdf")
	var spec client.Spec
	f.StringVar(&spec.Replication, "replication", "", "replication of the files, such as 001 (default: the cluster's)")
	f.StringVar(&spec.Collection, "collection", "", "collection to store the files in")
	f.StringVar(&spec.DataCenter, "dataCenter", "", "data center that must have a copy")
	f.StringVar(&spec.Disk, "disk", "", "disk type")
	f.StringVar(&spec.TTL, "ttl", "", "time until the files expire, such as 12h or 3d")
	f.IntVar(&spec.MaxMB, "maxMB", 0, "split larger files into chunks of this many MiB (default: the cluster's)")
	f.ignored("uploads go through a master", "usePublicUrl")
	f.ignored("error messages already include all details", "debug")
	return func(ctx context.Context, args []string) error {
		if len(args) == 0 && *dir == "" {
			return command.UsageError("name files, or a directory with -dir")
		}
		c, err := command.Connect(ctx, weedMasters(*master), f.errOut)
		if err != nil {
			return err
		}
		defer c.Close()
		if len(args) > 0 {
			return weedSubmit(ctx, c, spec, args, f.out)
		}
		failed := 0
		err = filepath.WalkDir(expandHome(ctx, *dir), func(file string, d fs.DirEntry, err error) error {
			if err != nil {
				return command.EscapeError(err)
			}
			if match, err := filepath.Match(*include, d.Name()); err != nil || d.IsDir() || !match && *include != "" {
				return err
			}
			err = weedSubmit(ctx, c, spec, []string{file}, f.out)
			if transfer.IsClusterFailure(ctx, err) {
				return err
			}
			if err != nil {
				failed++
			}
			return nil
		})
		if err == nil && failed > 0 {
			err = fmt.Errorf("%s could not be stored", volume.Count(failed, "file"))
		}
		return err
	}
}

// weedSubmit stores files and prints the list of results on one line.
func weedSubmit(ctx context.Context, c *client.Client, spec client.Spec, files []string, out io.Writer) error {
	list, failed := []weedStored{}, error(nil)
	for _, file := range files {
		src := client.File(file)
		if failed != nil && transfer.IsClusterFailure(ctx, failed) { // the next file would only wait as long again
			list = append(list, weedStored{FileName: src.Name, Error: failed.Error()})
			continue
		}
		if info, err := os.Stat(file); err == nil {
			src.Modified = info.ModTime()
		}
		st, err := c.Submit(ctx, spec, src)
		if err != nil {
			failed = err
			list = append(list, weedStored{FileName: src.Name, Error: err.Error()})
			continue
		}
		_, url, _ := strings.Cut(st.URL, "://")
		list = append(list, weedStored{FileName: src.Name, URL: url, FID: st.ID.String(), Size: st.Size})
	}
	b, err := json.Marshal(list)
	if err == nil {
		_, err = fmt.Fprintf(out, "%s\n", b)
	}
	if failed != nil {
		failed = command.EscapeError(failed)
	}
	return errors.Join(failed, err)
}

func weedDownload(f *toolFlags) func(context.Context, []string) error {
	f.usage = "[-flag=value ...] ID..."
	master := f.String("master", "localhost:9333", "masters, as `host:port,...`")
	f.StringVar(master, "server", "localhost:9333", "same as -master")
	dir := f.String("dir", ".", "`directory` to save the files in, under their stored names")
	return func(ctx context.Context, args []string) error {
		if info, err := os.Stat(expandHome(ctx, *dir)); err != nil || !info.IsDir() {
			return command.UsageError("-dir: %s is not a directory", *dir)
		}
		ids, err := transfer.ParseFileIDs(args)
		if err != nil {
			return err
		}
		c, err := command.Connect(ctx, weedMasters(*master), f.errOut)
		if err != nil {
			return err
		}
		defer c.Close()
		return transfer.FetchInto(ctx, c, ids, expandHome(ctx, *dir), f.out, f.errOut)
	}
}

func weedVersion(f *toolFlags) func(context.Context, []string) error {
	return func(ctx context.Context, _ []string) error {
		_, err := fmt.Fprintf(f.out, "version weedd %s %s %s\n", buildVersion(command.EnvOf(ctx)).Version, runtime.GOOS, runtime.GOARCH)
		return err
	}
}

func weedFix(f *toolFlags) func(context.Context, []string) error {
	f.usage = "[-volumeId=N] [-collection=NAME] DIR|FILE.dat..."
	id := f.Uint("volumeId", 0, "repair only this volume")
	collection := f.String("collection", "", "repair only volumes of this collection")
	f.ignored("an error in one volume never stops the repair of the others", "ignoreError")
	f.unsupported("includeDeleted", "true", "deletions are always kept in the index, so that the files stay deleted")
	f.unsupported("remoteFile", "false", "weedd supports only volumes in local directories")
	for _, name := range []string{"ecx", "ecUnsafeIgnoreSidecar"} {
		f.unsupported(name, "false", "weedd's fix has no options for erasure-coded volumes")
	}
	for _, name := range []string{"ecDataShards", "ecParityShards"} {
		f.unsupported(name, "0", "weedd's fix has no options for erasure-coded volumes")
	}
	return func(ctx context.Context, args []string) error {
		if len(args) == 0 {
			return command.UsageError("name a directory, or a volume's .dat file")
		}
		worst, matched := 0, false
		for _, arg := range args {
			dir, file := expandHome(ctx, arg), ""
			if strings.HasSuffix(dir, ".dat") {
				dir, file = filepath.Dir(dir), dir
			}
			found, err := offline.Find(command.EnvOf(ctx).FS, dir)
			if err != nil {
				return err
			}
			for _, v := range found {
				otherID := *id != 0 && uint(v.ID) != *id
				otherCollection := *collection != "" && v.Collection != *collection
				otherFile := file != "" && filepath.Base(v.Path()) != filepath.Base(file)
				if otherID || otherCollection || otherFile {
					continue
				}
				matched = true
				worst = max(worst, execute(ctx, []string{"volume", "fix", "--volume", v.ID.String(), "--", dir}))
			}
		}
		if !matched {
			return command.WithExitCode(command.ExitCannot, errors.New("there is no such volume"))
		}
		return exitWith(worst)
	}
}

func weedExport(f *toolFlags) func(context.Context, []string) error {
	f.usage = "-dir=DIR -volumeId=N -o=FILE.tar"
	const exportCommand = "`weedd volume export DIR --volume N" // each use adds flags and the closing quote
	dir := f.String("dir", ".", "`directory` with the volume")
	id := f.Uint("volumeId", 0, "number of the volume")
	f.String("collection", "", "no effect: volume numbers are unique")
	to := f.String("o", "", "tar `file`, or - for standard output; files in it are named by id and name")
	f.unsupported("fileNameFormat", "", exportCommand+"` names files by id and name")
	f.unsupported("newer", "", exportCommand+" --newer-than 2026-01-31T12:00:00Z` selects files by the time they were stored")
	f.unsupported("deleted", "false", exportCommand+" --deleted` includes deleted files")
	f.unsupported("limit", "0", exportCommand+" --out - | tar t | head` lists the first files")
	return func(ctx context.Context, _ []string) error {
		if *id == 0 || *to == "" {
			return command.WithExitCode(command.ExitUsage, errors.New("specify the volume and the output file, as in -volumeId=7 -o=7.tar; "+exportCommand+" --out - | tar tv` lists the files"))
		}
		return exitWith(execute(ctx, []string{"volume", "export", "--volume", fmt.Sprint(*id), "--out", expandHome(ctx, *to), "--", expandHome(ctx, *dir)}))
	}
}

func weedBenchmark(f *toolFlags) func(context.Context, []string) error {
	f.usage = "[-flag=value ...]"
	master := f.String("master", "localhost:9333", "masters, as `host:port,...`")
	opt := benchOptions{size: 1 << 10, seed: 1, keepFiles: true}
	f.IntVar(&opt.concurrency, "c", 16, "number of parallel requests")
	f.IntVar(&opt.count, "n", 1<<20, "number of files to write")
	f.Var(&opt.size, "size", "size of each file")
	f.StringVar(&opt.spec.Collection, "collection", "benchmark", "collection to store the files in")
	f.StringVar(&opt.spec.Replication, "replication", "000", "replication of the files, such as 001")
	f.StringVar(&opt.spec.Disk, "disk", "", "disk type")
	f.BoolVar(&opt.writeOnly, "writeOnly", false, "skip the read phase")
	f.ignored("the cluster's volume.sync setting decides when files are synced", "fsync")
	f.ignored("error messages already include all details", "debug")
	f.unsupported("readOnly", "false", "a run reads only the files that it wrote; see `weedd bench --reads N`")
	f.unsupported("list", "", "the benchmark keeps no list of ids; `weedd put --json` and `weedd upload` do")
	f.unsupported("readSequentially", "false", "`weedd bench` reads in random order")
	f.unsupported("deletePercent", "0", "`weedd bench` deletes all files at the end, and measures the deletes")
	f.unsupported("cpuprofile", "", "weedd does not write profiles")
	f.unsupported("maxCpu", "0", "set GOMAXPROCS instead, as in `GOMAXPROCS=2 weedd bench`")
	return func(ctx context.Context, _ []string) error {
		opt.masters = weedMasters(*master)
		phases, err := runBenchmark(ctx, &opt, f.errOut)
		if err != nil {
			return err
		}
		for _, p := range phases {
			printLikeAB(f.out, opt.concurrency, p)
			for _, e := range p.Examples {
				fmt.Fprintf(f.errOut, "%s: %s\n", p.Name, e)
			}
		}
		fmt.Fprintf(f.errOut, "The files stay in the cluster. To delete the whole collection: curl 'http://%s/col/delete?collection=%s'\n", opt.masters[0], opt.spec.Collection)
		return benchError(ctx, phases)
	}
}

// printLikeAB prints a phase in the format of ApacheBench, as SeaweedFS's benchmark does.
func printLikeAB(out io.Writer, concurrency int, p *benchPhase) {
	title := map[string]string{"write": "Writing Benchmark", "read": "Randomly Reading Benchmark"}[p.Name]
	l := p.Latency
	fmt.Fprintf(out, "\n------------ %s ----------\n\nConcurrency Level:      %d\nTime taken for tests:   %.3f seconds\nCompleted requests:      %d\nFailed requests:        %d\n",
		title, concurrency, p.Seconds, p.Done, p.Errors)
	fmt.Fprintf(out, "Total transferred:      %d bytes\nRequests per second:    %.2f [#/sec]\nTransfer rate:          %.2f [Kbytes/sec]\n", p.Bytes, p.PerSecond, p.BytesPerSec/1024)
	fmt.Fprintf(out, "\nConnection Times (ms)\n              min      avg        max\nTotal:        %.1f      %.1f       %.1f\n", l.Min, l.Mean, l.Max)
	fmt.Fprintf(out, "\nServed within (ms)\n   50%%    %5.1f ms\n   90%%    %5.1f ms\n   99%%    %5.1f ms\n  100%%    %5.1f ms\n", l.P50, l.P90, l.P99, l.Max)
}
