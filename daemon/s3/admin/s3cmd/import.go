package s3cmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/s3import"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume/base/textfile"
)

const importHelp = `Copy all buckets of MinIO or another S3, or only those that you name: their settings, and
every version and delete marker with its time, ETag, user metadata, tags and lock. All bytes
are verified. The source is only read, and its applications may go on using it. With --users,
MinIO's users come too, with their secrets and policies.

  1. --dry-run says how much there is, whether it fits, and what will not come.
  2. Without a flag, the command copies. You can interrupt and repeat it. --follow repeats
     it until you press Ctrl-C. Clients can read the new buckets, but not change them.
  3. Stop the applications that write, and run it with --finish. That makes a last pass,
     checks it by other means, shows the locks and what lifecycle rules would delete, and
     asks. Then the buckets take writes, and no import can ever change them again.

--compare makes those checks at any time, and changes no data. After the finish it tells
whether something still writes to the source.

Until the finish, --abort deletes the new buckets, with their locked versions. A bucket that
weedd already has is left alone.

What is deleted at the source is removed here too. That stops, until you give
--allow-mass-removal, if a pass would remove over half of what the bucket had after the last
whole pass, or if the source lists under half of the most that it has had here, in versions
or in bytes. A loss of fewer than ten versions never counts. The result says what a run has
removed; that does not return.

The report goes to standard output, and progress to standard error. It has the result and
what is left to do. --details adds each bucket, setting, user and check.

Run this command on a master's host, or on a host listed in access.admin.

Exit codes: 0 on success; 1 if a bucket, a version or a user could not come, if a dry run
does not fit, if a check differs or is cut short, or if the source still changes at --finish;
2 if no master could answer, the command line is wrong, or a question did not get a yes.`

// maxParallel bounds --parallel, since each transfer has buffers here and at a master.
const maxParallel = 256

type importOptions struct {
	common
	userOptions
	credentials, ca, region, keys string
	dryRun, follow, finish, abort bool
	compare, asIs, yes, list      bool
	details, allowMassRemoval     bool
	parallel                      int
	customerKeys                  []string
}

func newImportCommand() *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import URL [BUCKET]...",
		Short: "Copy buckets from MinIO or another S3, with versions, locks and users",
		Long:  importHelp,
		Example: `  weedd s3 import https://minio.example.org:9000 --credentials old.ini --dry-run
  weedd s3 import https://minio.example.org:9000 --credentials old.ini --users --follow
  weedd s3 import https://minio.example.org:9000 --credentials old.ini --users --finish --details >report.txt

  # only two buckets, and then undo one:
  weedd s3 import http://garage.example.org:3900 photos logs --credentials old.ini
  weedd s3 import http://garage.example.org:3900 logs --abort`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := o.prepare(cmd, args[0], args[1:])
			if err != nil {
				return command.UsageError("%w", err)
			}
			return o.call(cmd, func(c *admin.Cluster) error { return r.run(c) })
		},
	}
	o.addFlags(cmd)
	o.addUserFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.credentials, "credentials", "", "`file` like ~/.aws/credentials, with an access key that may read all at the source (default: as for aws)")
	f.StringVar(&o.ca, "ca", "", "PEM `file` with the CA certificates that verify the source (default: AWS_CA_BUNDLE, or the host's)")
	f.StringVar(&o.region, "region", "", "`region` of the source (default: as for aws, or the one that the source names)")
	f.StringVar(&o.keys, "keys", "", "`file` with a line BUCKET/KEY for each object that the source does not list")
	f.StringArrayVar(&o.customerKeys, "customer-key", nil, "`BUCKET=FILE` with the keys, one on each line, with which applications have encrypted objects there (SSE-C); may be repeated")
	f.BoolVar(&o.compare, "compare", false, "change no data, and check that weedd has all that the source has, also after the finish")
	f.BoolVar(&o.dryRun, "dry-run", false, "change nothing, and report what would happen")
	f.BoolVar(&o.follow, "follow", false, "keep copying what changes, until Ctrl-C")
	f.BoolVar(&o.finish, "finish", false, "make the last pass, and open the buckets for writes")
	f.BoolVar(&o.asIs, "as-is", false, "with --finish: make no last pass, as when the source is gone")
	f.BoolVar(&o.abort, "abort", false, "delete the buckets whose import is not finished")
	f.BoolVar(&o.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&o.allowMassRemoval, "allow-mass-removal", false, "remove what the source has lost, even if that is more than half of a bucket; holds for the first whole pass, and --yes does not imply this")
	f.BoolVar(&o.details, "details", false, "print the whole report, and not only its result")
	f.BoolVar(&o.list, "list", false, "print each version that does not come or differs to standard error, and not only examples")
	f.IntVar(&o.parallel, "parallel", 32, "`number` of versions that are copied at a time")
	return cmd
}

// prepare checks the command line, and reads its files. It sends no request.
func (o *importOptions) prepare(cmd *cobra.Command, address string, buckets []string) (*importRun, error) {
	switch modes := command.CountIf([]bool{o.dryRun, o.follow, o.compare, o.finish, o.abort}, func(set bool) bool { return set }); {
	case modes > 1:
		return nil, errors.New("give only one of --dry-run, --follow, --compare, --finish and --abort")
	case o.asIs && !o.finish:
		return nil, errors.New("--as-is needs --finish")
	case o.parallel < 1 || o.parallel > maxParallel:
		return nil, fmt.Errorf("--parallel must be between 1 and %d", maxParallel)
	}
	endpoint, err := parseSource(address)
	if err != nil {
		return nil, err
	}
	r := &importRun{importOptions: o, cmd: cmd, meter: command.NewMeter(cmd.ErrOrStderr(), "copying")}
	r.Server.Endpoint, r.Parallel = endpoint, o.parallel
	r.AllowsMassRemoval = o.allowMassRemoval
	r.CommandLine = func(words ...string) string { return o.cluster.CommandLine(cmd, words...) }
	for _, name := range buckets {
		r.Names = append(r.Names, bucketNamed(name))
	}
	if o.abort || o.asIs {
		return r, nil
	}
	if err := r.prepareUsers(); err != nil {
		return nil, err
	}
	if cmd.Flags().Changed("keys") {
		if r.Keys, err = readNamedKeys(o.keys); err != nil {
			return nil, fmt.Errorf("--keys: %w", err)
		}
	}
	if r.CustomerKeys, err = o.readCustomerKeys(endpoint); err != nil {
		return nil, fmt.Errorf("--customer-key: %w", err)
	}
	r.RegionFrom = o.regionFrom(command.EnvOf(cmd.Context()))
	r.Server, err = o.serverOptions(command.EnvOf(cmd.Context()), endpoint)
	return r, err
}

func readNamedKeys(path string) (map[string][]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	return s3import.ReadKeys(bytes.NewReader(text))
}

// readCustomerKeys returns the keys of each bucket. No error quotes what follows a bucket's name, which may be a key that was
// given by mistake.
func (o *importOptions) readCustomerKeys(endpoint string) (map[string][]*customerkey.Key, error) {
	if len(o.customerKeys) > 0 && !strings.HasPrefix(endpoint, "https://") {
		return nil, errors.New("keys are sent only over TLS, so the source's URL must begin with https://")
	}
	byBucket := map[string][]*customerkey.Key{}
	for _, given := range o.customerKeys {
		bucket, path, _ := strings.Cut(given, "=")
		bucket = bucketNamed(bucket)
		if path == "" || metadata.CheckBucketName(bucket) != nil {
			return nil, errors.New("give the name of a bucket and a file, as in --customer-key photos=photos.key")
		}
		file, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("the file for bucket %s cannot be read: %w", bucket, errors.Unwrap(err))
		}
		keys, err := customerkey.ParseFile(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		byBucket[bucket] = append(byBucket[bucket], keys...)
	}
	return byBucket, nil
}

// bucketNamed returns the name of a bucket that may be spelled as a URL.
func bucketNamed(text string) string {
	return strings.TrimSuffix(strings.TrimPrefix(text, "s3://"), "/")
}

// regionFrom returns what names the source's region, if anything does.
func (o *importOptions) regionFrom(env command.Env) string {
	if o.region != "" {
		return "--region"
	}
	for _, name := range []string{"AWS_REGION", "AWS_DEFAULT_REGION"} {
		if env.Getenv(name) != "" {
			return "the variable " + name
		}
	}
	return "the profile of the credentials"
}

// parseSource returns the one spelling of an address by which a bucket remembers its source. No error quotes the
// address, which may have a secret.
func parseSource(address string) (string, error) {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		return "", errors.New("the source must be the URL of a server, such as https://minio.example.org:9000")
	case u.User != nil:
		return "", errors.New("the URL must have no credentials; give them with --credentials FILE")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "", fmt.Errorf("the URL must name only the server; name buckets after it, as in: weedd s3 import %s://%s BUCKET", u.Scheme, u.Host)
	}
	usualPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), usualPort), nil
}

func (o *importOptions) serverOptions(env command.Env, endpoint string) (s3client.Options, error) {
	p, err := command.ReadProfile(env, o.credentials)
	if err != nil {
		return s3client.Options{}, err
	}
	server := s3client.Options{
		Endpoint: endpoint, VirtualHost: p.VirtualHost, Dial: env.Dial,
		Signer: signature.Signer{AccessKey: p.AccessKey, Secret: p.Secret, Token: p.SessionToken, Region: cmp.Or(o.region, p.Region)},
	}
	if o.ca != "" {
		server.CA, err = command.ReadCA("--ca", o.ca)
	} else {
		server.CA, err = command.ReadProfileCA(env)
	}
	return server, err
}
