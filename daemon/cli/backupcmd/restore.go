package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

type restoreOptions struct {
	command.AdminFlags
	sealedOptions
	place           command.BackupFlags
	dir             string
	at              string
	collections     []string
	replaceKeys     []string
	replacePolicies []string
	replaceGroups   []string
	replication     string
	output          string

	overwrite, keys, noLifecycle, private, repair, force, unproven, dryRun, json bool
}

// CommandLine is that of AdminFlags. A restore also gets the flags that open the backup.
func (o restoreOptions) CommandLine(cmd *cobra.Command, words ...string) string {
	if words[0] == "restore" {
		words = slices.Concat(words, o.place.Words(), o.sealedOptions.words())
	}
	return o.AdminFlags.CommandLine(cmd, words...)
}

// quotedDir returns the backup with the flags that open it, for advice.
func (o restoreOptions) quotedDir() string { return o.place.Quote(o.dir) }

func newRestoreCommand() *cobra.Command {
	var opt restoreOptions
	cmd := &cobra.Command{
		Use:   "restore DIR [ID|URL]...",
		Short: "Restore a cluster, files or objects from a backup",
		Long: `Restore from the backup in DIR into a running cluster: a new one of any size, or the one
that was backed up. File ids stay the same. The command needs an admin's rights. If it is
interrupted, run it again: it continues where it stopped.

` + placeHelp + `

With only DIR, it restores everything from the newest backup: first the volumes that the
cluster does not have, then all of S3. A volume that is in use stays as it is. If the
cluster already uses the number of a volume for other files, nothing is restored until you
delete those. If it uses the number for objects of S3, they are moved automatically.

s3://BUCKET restores a bucket with its settings, s3://BUCKET/PREFIX/ the objects with that
prefix, s3://BUCKET/KEY one object, and s3:// all of S3. Versions keep their ids and their
locks. An object that has changed since the backup stays as it is, unless you give
--overwrite. In a bucket with versioning, --overwrite adds a new current version.
Lifecycle rules are restored last, and then delete whatever has expired; --no-lifecycle
leaves them out.

The keys of S3 are restored if you restore all of S3 into a cluster that has no keys, or if
you give --keys. If the cluster has a key of the same name, that key keeps its access
keys, unless you name it with --replace-key. Named policies and groups are treated likewise.

If the cluster still has an object, the command reads it and repairs any lost data, even
if the object is locked. --repair does only that, and brings back nothing that was deleted
or changed. It also replaces data whose encryption key no master has. If the newest backup
needs that key too, add --skip-missing-keys to use an earlier backup.

To restore encrypted objects and secrets, you need a key file with the keys that
"weedd backup list" shows. The cluster encrypts them again with its own key. A restore
into a cluster without encryption is refused, unless you give --decrypt.

With file ids, it puts those files back into volumes that are in use. In place of an id, -
reads a list from standard input: ids, the output of "weedd ls", or a manifest of
"weedd upload". A file whose content has changed stays as it is, unless you give
--overwrite. With --output, one file or object is written to a local file instead, and no
cluster is needed.

Whatever you name comes from the newest backup that has it. For a bucket or a prefix, that
is the newest backup with any object in it, even if most had been deleted by then. To
choose another backup, give --at with its number or time from "weedd backup list". --at
also takes a local time such as "2026-01-31 14:30", a date (meaning its end), or an age
such as 2d, and then uses the last backup that began by then.

The exit code is 0 if everything is in the cluster; 3 if something is missing, or a file
or an object differs from the backup and was left as it is; 1 if the restore has failed or
was refused; and 2 for a wrong command line. It is also 3 if a key, a policy, a group or
a bucket that was set up anew, as by a script, has other rights than the backup's. What
you have changed since the backup, and keys that only one side has, are only reported.`,
		Example: `  weedd restore /mnt/backup
  weedd restore /mnt/backup --at 2026-01-31 --dry-run
  weedd restore https://s3.example.org/backups --credentials backup.credentials --age-key backup-age.key

  # after a collection was deleted by mistake:
  weedd restore /mnt/backup --collection photos

  # after files were deleted by mistake:
  weedd restore /mnt/backup 3,01637037d6
  weedd ls photos --backup /mnt/backup --at 2d | weedd restore /mnt/backup - --at 2d

  # a bucket, a prefix and an object of S3:
  weedd restore /mnt/backup s3://photos
  weedd restore /mnt/backup s3://photos/2026/ --at 2d
  weedd restore /mnt/backup s3://photos/cat.jpg --overwrite

  # after objects have lost their data:
  weedd restore /mnt/backup s3:// --repair

  # without a cluster:
  weedd restore /mnt/backup s3://photos/cat.jpg -o cat.jpg
  weedd restore /mnt/backup 3,01637037d6 -o cat.jpg`,
		RunE: func(cmd *cobra.Command, args []string) error {
			opt.dir = args[0]
			if i := slices.Index(opt.collections, volume.NoCollection); i >= 0 {
				opt.collections[i] = ""
			}
			if err := opt.check(cmd, args[1:]); err != nil {
				return command.WithExitCode(command.ExitUsage, err)
			}
			source, place, err := openSource(cmd.Context(), opt.dir, opt.at, opt.place)
			if err != nil {
				return err
			}
			defer place.Close()
			switch {
			case len(args) == 1:
				return restoreVolumes(cmd, source, opt)
			case backup.IsURL(args[1]) && opt.output != "":
				return extractObject(cmd, source, args[1], opt)
			case backup.IsURL(args[1]):
				return restoreObjects(cmd, source, args[1:], opt)
			case opt.output != "":
				return extractFile(cmd, source, args[1], opt)
			}
			return restoreFiles(cmd, source, args[1:], opt)
		},
	}
	opt.Add(cmd)
	opt.place.Add(cmd)
	opt.sealedOptions.addFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&opt.at, "at", "", "use the backup with this number, or the last by this time, date, or duration ago")
	f.StringArrayVarP(&opt.collections, "collection", "c", nil, `restore only this collection; may be repeated; "(default)" or "" is the unnamed one`)
	f.StringVarP(&opt.replication, "replication", "r", "", "give the restored volumes this replication, such as 001 (default: the backup's; on a host with disks, its own)")
	f.BoolVar(&opt.overwrite, "overwrite", false, "replace named files and objects that have changed, and the settings of named buckets")
	f.BoolVar(&opt.keys, "keys", false, "also restore the keys of S3 that the cluster lacks, even revoked ones")
	f.StringArrayVar(&opt.replaceKeys, "replace-key", nil, "give the key of this name the backup's access keys and rights; may be repeated")
	f.StringArrayVar(&opt.replacePolicies, "replace-policy", nil, "give the named policy of this name the backup's text; may be repeated")
	f.StringArrayVar(&opt.replaceGroups, "replace-group", nil, "give the group of this name the backup's policies; may be repeated")
	f.BoolVar(&opt.noLifecycle, "no-lifecycle", false, "restore buckets without their lifecycle rules, which may delete old objects at once")
	f.BoolVar(&opt.private, "private", false, "give the public buckets that are restored a public access block, which keeps them closed")
	f.BoolVar(&opt.repair, "repair", false, "only repair objects that have lost data; bring back nothing that was deleted")
	f.StringVarP(&opt.output, "output", "o", "", "write the content of one file or object here instead; - is standard output")
	f.BoolVar(&opt.force, "force", false, "replace an existing output file")
	f.BoolVar(&opt.unproven, "unproven", false, "if a part of the backup is lost, also restore files whose deletion or replacement may have been in that part")
	f.BoolVar(&opt.dryRun, "dry-run", false, "only show what would be restored")
	f.BoolVar(&opt.json, "json", false, "print the result as JSON; with ids or s3://, a line for each")
	return cmd
}

// check refuses what the command line alone shows to be wrong.
func (o restoreOptions) check(cmd *cobra.Command, ids []string) error {
	given := cmd.Flags().Changed
	withoutS3 := given("collection") || given("output") || len(ids) > 0 && !backup.IsURL(ids[0])
	_, notAKey := seal.ParseKeys([]byte(o.encryptionKey))
	switch {
	case notAKey == nil: // errors and advice would print it
		return errors.New("--encryption-key: give the name of the key's file, not the key")
	case slices.ContainsFunc(ids, func(id string) bool { return addressPattern.MatchString(id) && !backup.IsURL(id) }):
		return errors.New("the backup comes first, and then what to restore; example: weedd restore https://s3.example.org/backups s3://photos")
	case len(ids) == 0 && o.overwrite:
		return errors.New("--overwrite is for named files, because a volume in use is never replaced. " +
			"To take a collection back in time, delete it first with weedd collection delete; " +
			"to replace its files, pipe weedd ls COLLECTION --backup DIR into weedd restore DIR - --overwrite; for the objects of S3, name s3://")
	case slices.ContainsFunc(o.collections, volume.IsReserved):
		return errors.New("that collection holds the objects of S3, which are restored by bucket and key; give s3:// instead of --collection")
	case given("replace-key") && withoutS3:
		return errors.New("--replace-key is for S3; example: weedd restore /mnt/backup s3:// --replace-key app")
	case len(o.replacePolicies)+len(o.replaceGroups) > 0 && (withoutS3 || o.repair):
		return errors.New("--replace-policy and --replace-group are for S3, without --repair; example: weedd restore /mnt/backup s3:// --replace-policy app")
	case o.keys && withoutS3:
		return errors.New("--keys is for S3; example: weedd restore /mnt/backup s3:// --keys")
	case o.private && withoutS3:
		return errors.New("--private is for S3; example: weedd restore /mnt/backup s3:// --private")
	case o.noLifecycle && withoutS3:
		return errors.New("--no-lifecycle is for S3; example: weedd restore /mnt/backup s3://photos --no-lifecycle")
	case o.repair && (len(ids) == 0 || withoutS3 || o.overwrite || o.keys || given("replace-key")):
		return errors.New("--repair is for objects in the cluster, and changes nothing else; example: weedd restore /mnt/backup s3:// --repair")
	case len(ids) > 0 && (given("collection") || given("replication")):
		return errors.New("--collection and --replication are for whole volumes; give either them or ids")
	case given("output") && (len(ids) != 1 || ids[0] == "-" || o.output == ""):
		return errors.New("--output needs a file name and exactly one id; example: weedd restore /mnt/backup 3,01637037d6 -o cat.jpg")
	case given("output") && (o.overwrite || o.dryRun || o.json):
		return errors.New("--overwrite, --dry-run and --json do not go with --output; --force replaces an existing file")
	case o.force && !given("output"):
		return errors.New("--force is for --output; --overwrite replaces named files in the cluster")
	case given("at") && o.at == "":
		return errors.New("--at is empty")
	}
	if slices.ContainsFunc(ids, backup.IsURL) {
		return checkURLs(ids, given("output"))
	}
	for _, id := range ids {
		if _, err := volume.ParseFileID(id); err != nil && id != "-" {
			return fmt.Errorf("%q is not a file id (such as 3,01637037d6); --collection names a collection, and s3://BUCKET a bucket", id)
		}
	}
	_, err := volume.ParsePlacement(o.replication)
	return err
}

// openSource opens the runs of a backup that --at allows. The caller must close the place.
func openSource(ctx context.Context, name, at string, flags command.BackupFlags) (*restore.Source, *place, error) {
	limit, err := parseAt(at, time.Now())
	if err != nil {
		return nil, nil, command.WithExitCode(command.ExitUsage, err)
	}
	dir, place, err := openDir(ctx, name, flags)
	if err != nil {
		return nil, nil, err
	}
	source, err := restore.NewSource(dir, limit)
	if bad, ok := errors.AsType[*restore.UnreadableError](err); ok {
		err = fmt.Errorf("%w; --at %d uses the backup before it", err, bad.Earlier.Number)
	}
	if err != nil {
		place.Close()
		return nil, nil, err
	}
	return source, place, nil
}

// parseAt reads the value of --at.
func parseAt(s string, now time.Time) (restore.At, error) {
	if number, err := strconv.ParseUint(s, 10, 64); s == "" || err == nil && number > 0 {
		return restore.At{Number: number}, nil
	}
	if t, err := command.ParsePast(s, now); err == nil {
		return restore.At{Time: t}, nil
	}
	return restore.At{}, fmt.Errorf(`--at %q is neither the number of a backup nor a time; examples: 12, 2026-01-31T12:00:00Z, "2026-01-31 14:30", 2026-01-31, 36h, 2d`, s)
}
