package leader

import (
	"slices"
	"strings"

	"weedd/cluster"
)

// Problems of the keys that encrypt objects.
const (
	encryptionKeyMissing problemType = "encryption-key-missing"
	encryptionKeyUnsaved problemType = "encryption-key-unsaved"
	encryptionKeyFile    problemType = "encryption-key-file"
	encryptionOff        problemType = "encryption-off"
	backupKeyMissing     problemType = "backup-key-missing"
)

const lostKeyAdvice = `follow "A lost encryption key" in EMERGENCIES.md`

// encryptionProblems reports masters that lack an encryption key which the store needs, have it only in memory, or
// cannot read their file of keys. It also warns if encryption is off although all masters have keys. s must have
// Contents.
func encryptionProblems(s cluster.NamesState) (problems []cluster.ViewProblem) {
	for _, id := range s.Contents.NeededKeys {
		with, without := s.SplitByKey(id)
		if len(without) > 0 {
			p := missingKeyProblem(id, id == s.Contents.ActiveKey, with, without)
			if len(with) == 0 && id != s.Contents.ActiveKey && s.Contents.Trash.Objects > 0 {
				p = p.WithFirst(p.First + "; the trash counts too, until it expires or weedd s3 trash s3://BUCKET --empty erases it")
			}
			problems = append(problems, p)
		}
		problems = append(problems, unsavedKeyProblems(id, with)...)
	}
	for _, m := range s.Members {
		if m.KeyFileTrouble != "" {
			p := warnProblem(encryptionKeyFile, "master %s cannot read its encryption keys: %s", m.Address, m.KeyFileTrouble)
			problems = append(problems, withFirstStep(p,
				"fix the file in s3.encryption_key; the user weedd must be able to read it"))
		}
	}
	// Whoever has given every master a key believes that objects are encrypted, above all after a loss of all masters.
	hasNoKey := func(m cluster.NamesMember) bool { return m.Keys == nil }
	if s.Contents.ActiveKey == "" && !slices.ContainsFunc(s.Members, hasNoKey) {
		p := warnProblem(encryptionOff,
			"encryption is off, although every master has a key: new objects are stored unencrypted")
		p = withFirstStep(p, "keep a copy of the key file outside the cluster")
		problems = append(problems, withCommand(p, "", "weedd s3 encryption use"))
	}
	return problems
}

// missingKeyProblem reports the masters that lack the encryption key id. The problem is an error, which holds up
// restarts, if some master has the key, or if the key is active, which means that new objects are encrypted with it.
// Otherwise the store has gone on with another key, and a restart risks nothing more.
func missingKeyProblem(id string, isActive bool, with, without []cluster.NamesMember) cluster.ViewProblem {
	keyName := "encryption key " + id
	if isActive {
		keyName = "active " + keyName
	}
	var keysTheyHave []string
	for _, m := range without {
		keysTheyHave = append(keysTheyHave, m.DescribeKeys())
	}
	const whenItApplies = "weedd reads the file within seconds, but if it is a systemd credential, only at a restart"
	if len(with) > 0 {
		p := errorProblem(encryptionKeyMissing, "requests to S3 fail at masters that lack the %s: %s",
			keyName, strings.Join(keysTheyHave, "; "))
		return withFirstStep(p, "copy its line from the key file of %s to theirs, which s3.encryption_key names; %s",
			with[0].Address, whenItApplies)
	}
	p := warnProblem(encryptionKeyMissing,
		"no master that is up has the %s, so the data encrypted with it cannot be read: %s",
		keyName, strings.Join(keysTheyHave, "; "))
	if isActive {
		p.Severity = cluster.SeverityError
	}
	p = withFirstStep(p,
		"put its line back into the file in s3.encryption_key of every master; %s; if no copy is left, %s",
		whenItApplies, lostKeyAdvice)
	return withHeadline(p, "an encryption key is missing")
}

// unsavedKeyProblems reports the masters that have a needed key only in memory. It is an error, so that
// nothing restarts them.
func unsavedKeyProblems(id string, holders []cluster.NamesMember) []cluster.ViewProblem {
	var addresses []string
	for _, m := range holders {
		if !m.Keys.HasSaved(id) {
			addresses = append(addresses, m.Address)
		}
	}
	if len(addresses) == 0 {
		return nil
	}
	p := errorProblem(encryptionKeyUnsaved,
		"the encryption key %s has vanished from the key file of %s, and is lost there with the next restart",
		id, strings.Join(addresses, ", "))
	return []cluster.ViewProblem{withFirstStep(p,
		"put its line back into the file in s3.encryption_key; if no copy is left, restart no master, and %s",
		lostKeyAdvice)}
}

// lostKeyOfBackup returns an encryption key that the last backup needs, and that no master which is up has in its
// file; "" if none is known to be lost. s may be nil.
func lostKeyOfBackup(b *cluster.ViewBackup, s *cluster.ViewS3) string {
	if s == nil {
		return ""
	}
	for id := range strings.FieldsSeq(b.Keys) {
		with, without := s.SplitByKey(id)
		hasSaved := func(m cluster.NamesMember) bool { return m.Keys.HasSaved(id) }
		someMasterHasTold := len(with)+len(without) > 0
		if someMasterHasTold && !slices.ContainsFunc(with, hasSaved) {
			return id
		}
	}
	return ""
}

// backupKeyProblems reports a last backup that cannot be restored. The store itself may no longer need its key.
func backupKeyProblems(b cluster.ViewBackup) []cluster.ViewProblem {
	if b.LostKey == "" {
		return nil
	}
	p := warnProblem(backupKeyMissing, "the last backup, of %s, is no longer good: "+
		"it needs the encryption key %s, which no master that is up has in its file", b.Began(), b.LostKey)
	return []cluster.ViewProblem{withFirstStep(p,
		"put its line back into the file in s3.encryption_key; if no copy is left, "+
			"make a new backup once no object or secret needs a lost key, "+
			"with systemctl start weedd-backup or weedd backup DIR")}
}
