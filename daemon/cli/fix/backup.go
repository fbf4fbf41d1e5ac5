package fix

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"weedd/cluster"
	stored "weedd/daemon/backup"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

// backup is the backup that a run may restore from. Its place comes from this host or from the person, never from the
// status: credentials go there.
type backup struct {
	place string // "" if there is none
	flags command.BackupFlags
	runs  []backupRun
}

// backupRun is an entry of weedd backup list.
type backupRun struct {
	stored.Run
	Complete bool `json:"complete"`
}

func (b *backup) exists() bool { return b != nil && b.place != "" }

// command returns the words of a command, the place, further arguments, and the flags that open the backup.
func (b *backup) command(words string, args ...string) []string {
	if !b.exists() {
		return slices.Concat(strings.Fields(words), []string{"DIR"}, args)
	}
	return slices.Concat(strings.Fields(words), []string{b.place}, args, b.flags.Words())
}

// findBackup looks for the backup once: by the flag, in the settings of the nightly backup, and then by asking.
func (r *run) findBackup(s step) error {
	if r.backup != nil {
		return nil
	}
	if r.Backup != "" && r.open(r.Backup, r.BackupFlags) {
		return nil
	}
	place, flags := readSettings(r.BackupSettings)
	given := r.BackupFlags
	flags.AgeKey, flags.Credentials, flags.CA = cmp.Or(given.AgeKey, flags.AgeKey), cmp.Or(given.Credentials, flags.Credentials), cmp.Or(given.CA, flags.CA)
	if r.Backup == "" && place != "" && r.open(place, flags) {
		return nil
	}
	if b := r.view.Backup; b != nil && !b.Last.IsZero() {
		r.say("The last backup was made at %s.", b)
	}
	for {
		text := fmt.Sprintf("Where is your backup on this host? Type its directory or URL, or the word %s. Enter waits:", None)
		place, err := r.ask(Question{Topic: WhereIsBackup, Remedy: s.Remedy, Text: text})
		switch {
		case err != nil:
			return err
		case place == "":
			r.toDo("Make the backup readable on this host. If it is encrypted or in a bucket, give weedd fix --age-key or --credentials.")
			return errWait
		case strings.EqualFold(place, None):
			r.backup = &backup{}
			return nil
		case r.open(textfile.Unquote(place), r.BackupFlags):
			return nil
		}
	}
}

// open makes a place the run's backup, unless it has none. Then it says why.
func (r *run) open(place string, flags command.BackupFlags) bool {
	if strings.HasPrefix(place, "-") {
		place = "./" + place
	}
	b := &backup{place: place, flags: flags}
	lists, err := query[struct{ Backups []backupRun }](r, b.command("backup list")...)
	switch {
	case err != nil:
		r.say("The backup in %s cannot be read: %v", place, err)
	case len(lists[0].Backups) == 0:
		r.say("%s has no backup.", place)
	default:
		b.runs, r.backup = lists[0].Backups, b
	}
	return r.backup != nil
}

// serviceCredentials has the files of the nightly backup while that runs, if Ansible has set it up.
const serviceCredentials = "/run/credentials/weedd-backup.service/"

// readSettings returns the place of the nightly backup, and the files that open it; "" if the host makes none.
func readSettings(path string) (place string, flags command.BackupFlags) {
	text, _ := textfile.Read(path) // without settings the person is asked
	values := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		value = textfile.Unquote(strings.TrimSpace(value))
		if file, isHandedOver := strings.CutPrefix(value, serviceCredentials); isHandedOver {
			value = filepath.Join(filepath.Dir(path), file)
		}
		values[strings.TrimSpace(name)] = value
	}
	flags = command.BackupFlags{AgeKey: values["BACKUP_AGE_KEY"], Credentials: values["BACKUP_CREDENTIALS"], CA: values["AWS_CA_BUNDLE"]}
	return values["BACKUP_DIR"], flags
}

// tellWhatBackupHas describes the last complete backup, before data is given up.
func (r *run) tellWhatBackupHas(s step) error {
	if err := r.findBackup(s); err != nil {
		return err
	}
	if !r.backup.exists() {
		r.say("Without a backup, that data is lost for good.")
		return nil
	}
	complete := slices.DeleteFunc(slices.Clone(r.backup.runs), func(b backupRun) bool { return !b.Complete })
	state := "last complete backup"
	if len(complete) == 0 {
		complete, state = r.backup.runs, "last backup, which is incomplete,"
	}
	last := slices.MaxFunc(complete, func(a, b backupRun) int { return cmp.Compare(a.Number, b.Number) })
	has := "has no objects of S3"
	if m := last.Metadata; m != nil {
		has = fmt.Sprintf("has %s in %s", volume.Count(m.Objects, "object"), volume.Count(m.Buckets, "bucket"))
	}
	r.say("The %s in %s began at %s, and %s.", state, r.backup.place, cluster.ViewBackup{Last: last.Began}.Began(), has)
	r.say("It cannot repair what was uploaded after that.")
	return nil
}
