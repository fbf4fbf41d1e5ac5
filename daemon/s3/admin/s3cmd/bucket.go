package s3cmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/config"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/declaration"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

const quotaHelp = `

A quota limits the bytes and the number of objects in a bucket, old versions included. An
upload that would exceed it is refused. Setting a quota below the current usage deletes
nothing.`

func newBucketCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bucket",
		Short: "List, add, change and remove buckets",
		Long: `Manage buckets as an admin. A key can also create buckets with any S3 client, and
then owns them. "weedd s3 key set" gives other keys access to a bucket.`,
		Example: `  weedd s3 bucket add photos --owner app
  weedd s3 bucket list`,
	}
	cmd.AddCommand(
		listing(s3admin.BucketsPath, bucketTable, &cobra.Command{
			Use:   "list",
			Short: "List the buckets",
			Long: `List all buckets, with their usage, their quotas and the keys that may use them.
SIZE includes old versions, and the parts of unfinished multipart uploads. MARKERS counts
delete markers. PUBLIC says whether the bucket's policy or its ACL allows anonymous
access. A single object may also be public through its own ACL. A second table has the
buckets that expect uploads.` + adminHelp,
			Example: `  weedd s3 bucket list
  weedd s3 bucket list --json`,
		}),
		changingBucket(s3admin.Add, &cobra.Command{
			Use:   "add BUCKET",
			Short: "Create a bucket",
			Long: `Create a bucket. The command also succeeds if the bucket already exists with the same
settings. --owner names the key that gets full access to it.` + quotaHelp + expectHelp + adminHelp,
			Example: `  weedd s3 bucket add photos --owner app
  weedd s3 bucket add logs --owner app --quota-bytes 50GiB`,
		}),
		changingBucket(s3admin.Set, &cobra.Command{
			Use:   "set BUCKET",
			Short: "Change the owner, the quota or other settings of a bucket",
			Long: `Change a bucket. As in Amazon S3, the ACL public-read on a bucket only lets anybody list
it. It does not make the objects readable: for that, they need public-read themselves, or
the bucket needs a policy.` + quotaHelp + expectHelp + likeMinIOHelp + adminHelp,
			Example: `  weedd s3 bucket set photos --owner backup
  weedd s3 bucket set photos --acl private
  weedd s3 bucket set photos --quota-bytes 2TiB --quota-objects 1000000
  weedd s3 bucket set photos --quota-bytes 0
  weedd s3 bucket set photos --versioning
  weedd s3 bucket set photos --like-minio
  weedd s3 bucket set cache --trash=false
  weedd s3 bucket set web1 --expect-every 24h --expect-prefix snapshots/
  echo '[{"origins": ["https://app.example.org"], "methods": ["GET", "PUT"]}]' | weedd s3 bucket set photos --cors /dev/stdin`,
		}),
		changingBucket(s3admin.Remove, &cobra.Command{
			Use:     "remove BUCKET",
			Short:   "Remove an empty bucket",
			Long:    `Remove a bucket. It must be empty: delete its objects with an S3 client first.` + adminHelp,
			Example: `  weedd s3 bucket remove photos`,
		}),
	)
	return cmd
}

func bucketTable(list s3admin.BucketList) string {
	if len(list.Buckets) == 0 {
		return "there are no buckets\n"
	}
	var b strings.Builder
	table := command.NewTable(&b)
	fmt.Fprintln(table, "BUCKET\tOBJECTS\tOLD VERSIONS\tMARKERS\tSIZE\tQUOTA\tVERSIONING\tOPEN UPLOADS\tPUBLIC\tACL\tOWNER\tOTHER KEYS")
	for _, k := range list.Buckets {
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\n", k.Name, k.Objects, k.OldVersions, k.DeleteMarkers, command.FormatBytes(k.Bytes),
			describeQuota(k), describeVersioning(k), k.Uploads, describePublic(k), describeACL(k), command.OrDash(k.Owner), describeRights(k.Rights))
	}
	table.Flush()
	writeExpected(&b, list.Buckets)
	for _, k := range list.Buckets {
		if k.Import.Source != "" {
			fmt.Fprintf(&b, "\nbucket %s is being imported, and is read-only: %s\n", k.Name, k.Import.Advice())
		}
	}
	return b.String()
}

// describeQuota gives a quota with the share that is used, as in "1.0 GiB (42%)".
func describeQuota(b s3admin.Bucket) string {
	quota := metadata.Quota{Bytes: b.QuotaBytes, Objects: b.QuotaObjects}
	if quota == (metadata.Quota{}) {
		return "none"
	}
	used := quota.Share(metadata.Usage{Objects: b.Objects, Uploads: b.Uploads, Bytes: b.Bytes, OldVersions: b.OldVersions})
	return fmt.Sprintf("%v (%.0f%%)", quota, math.Floor(100*used))
}

func describeVersioning(b s3admin.Bucket) string {
	text := b.Versioning
	if b.ObjectLock {
		text += ", object lock"
	}
	if metadata.ReplicaRole(b.Replica).IsReadOnly() {
		text += ", read-only replica"
	} else if b.Replica.Key != "" {
		text += ", promoted"
	}
	return text
}

func describeACL(b s3admin.Bucket) string {
	if b.LikeMinIO {
		return "none, like MinIO"
	}
	return b.ACL
}

func describePublic(b s3admin.Bucket) string {
	if b.PublicBy == "" {
		return "no"
	}
	return "by " + b.PublicBy
}

// changingBucket gives cmd the flags and the work of an action.
func changingBucket(action s3admin.Action, cmd *cobra.Command) *cobra.Command {
	var o common
	var owner, acl, corsFile string
	var versioning, likeMinIO, trash, yes bool
	quotaBytes, expectEvery, expectPrefix := "0", "0", ""
	var quotaObjects int64
	o.addFlags(cmd)
	if action != s3admin.Remove {
		cmd.Flags().StringVar(&owner, "owner", "", "name of the key that owns the bucket")
		cmd.Flags().StringVar(&acl, "acl", "", "private, public-read, public-read-write or authenticated-read")
		cmd.Flags().StringVar(&quotaBytes, "quota-bytes", quotaBytes, "`size` that the bucket may have, as in 500GiB; 0 for no limit")
		cmd.Flags().Int64Var(&quotaObjects, "quota-objects", 0, "`number` of objects that the bucket may have; 0 for no limit")
		cmd.Flags().BoolVar(&versioning, "versioning", false, "keep old versions; --versioning=false suspends that")
		cmd.Flags().StringVar(&corsFile, "cors", "", "`file` with a JSON list of CORS rules, each with origins and methods; [] for none")
		cmd.Flags().BoolVar(&likeMinIO, "like-minio", false, "give the bucket MinIO's habits; --like-minio=false ends them")
		cmd.Flags().BoolVar(&trash, "trash", true, "keep what is deleted or overwritten in the trash; --trash=false ends that, as for a cache")
		cmd.Flags().StringVar(&expectEvery, "expect-every", expectEvery,
			"warn unless an upload comes once in this `time`, as in 24h or 7d; 0 for no warning")
		cmd.Flags().StringVar(&expectPrefix, "expect-prefix", "", "count only uploads whose keys have this `prefix`")
	}
	if action == s3admin.Set {
		cmd.Flags().BoolVar(&yes, "yes", false, "do not ask if --like-minio makes objects private or public")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		size, err := config.ParseSize(quotaBytes)
		if err != nil {
			return command.UsageError("--quota-bytes: %q %w", quotaBytes, err)
		}
		seconds, err := parseExpectEvery(expectEvery)
		if err != nil {
			return err
		}
		change := s3admin.BucketChange{
			Action: action, Name: args[0], Owner: ifGiven(cmd, "owner", owner), ACL: ifGiven(cmd, "acl", acl),
			QuotaBytes: ifGiven(cmd, "quota-bytes", int64(size)), QuotaObjects: ifGiven(cmd, "quota-objects", quotaObjects),
			Versioning: ifGiven(cmd, "versioning", versioning), LikeMinIO: ifGiven(cmd, "like-minio", likeMinIO),
			NoTrash:            ifGiven(cmd, "trash", !trash),
			ExpectEverySeconds: ifGiven(cmd, "expect-every", seconds),
			ExpectPrefix:       ifGiven(cmd, "expect-prefix", expectPrefix),
		}
		if corsFile != "" {
			if change.CORS, err = readCORS(corsFile); err != nil {
				return command.UsageError("--cors: %w", err)
			}
		}
		if reflect.DeepEqual(change, s3admin.BucketChange{Action: s3admin.Set, Name: args[0]}) {
			return command.UsageError("nothing to change; give --owner, --acl, --quota-bytes, --quota-objects, " +
				"--versioning, --cors, --expect-every, --trash or --like-minio")
		}
		if action == s3admin.Set && change.LikeMinIO != nil {
			if err := o.confirmMark(cmd, change.Name, likeMinIO, yes); err != nil {
				return err
			}
		}
		var done s3admin.ChangedBucket
		if err := o.post(cmd, s3admin.BucketsPath, change, &done); err != nil {
			return err
		}
		text := outcome("bucket", done.Bucket.Name, action, done.Changed)
		if done.Existed && done.Changed {
			text = fmt.Sprintf("bucket %s exists already, with %s, and was changed\n",
				done.Bucket.Name, volume.Count(done.Bucket.Objects, "object"))
		}
		if change.QuotaBytes != nil || change.QuotaObjects != nil {
			text += fmt.Sprintf("quota: %s\n", describeQuota(done.Bucket))
		}
		if change.ExpectEverySeconds != nil || change.ExpectPrefix != nil {
			text += describeExpected(done.Bucket.Expected)
		}
		setsOwner := action == s3admin.Add || change.Owner != nil
		if setsOwner && done.Bucket.Owner == "" && len(done.Bucket.Rights) == 0 {
			text += fmt.Sprintf("no key may use it yet, except by a policy or a right on all buckets; "+
				"to give a key all rights on it: weedd s3 bucket set %s --owner KEY\n", done.Bucket.Name)
		}
		return o.print(cmd, done, text)
	}
	return cmd
}

func readCORS(path string) ([]declaration.CORSRule, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	rules := []declaration.CORSRule{}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&rules); err != nil {
		err = cmp.Or(textfile.CheckJSON(text), err)
		return nil, fmt.Errorf("%s is no list of rules with origins, methods, headers, expose_headers and max_age_seconds: %w", path, err)
	}
	return rules, nil
}
