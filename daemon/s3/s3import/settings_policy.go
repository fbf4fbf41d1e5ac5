package s3import

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// takePolicy takes each statement wholly, or not at all. If a denial cannot come, no allowance does.
func (s *settings) takePolicy(document []byte) (bool, error) {
	statements, err := statementsOf(document)
	if err != nil {
		return false, err
	}
	isForVisitors := false
	if s.isMinIO {
		statements, isForVisitors = s.readAsMinIO(statements)
	}
	s.publicLeft = countPublic(statements)
	taken := s.takeStatements(statements)
	if len(taken.all) == 0 {
		return false, nil
	}
	if isForVisitors {
		if taken.all, err = forVisitors(taken.all); err != nil {
			return false, err
		}
	}
	if isForVisitors || len(taken.all) < len(statements) {
		document = policyOf(taken.all...)
	}
	if _, err := policy.Parse(s.Name, string(document)); err != nil {
		return false, err
	}
	if len(document) > policy.MaxSize {
		return false, sentence(fmt.Sprintf("It has %d bytes; the limit is %d.", len(document), policy.MaxSize))
	}
	s.Policy = string(document)
	s.publicLeft -= countPublic(taken.all)
	s.noteNewAccess(taken.hasAllowance(), isForVisitors)
	return true, nil
}

// readAsMinIO returns the statements that give visitors what these do at MinIO, and notes what they lose. Unless it
// returns the originals, the result needs forVisitors.
func (s *settings) readAsMinIO(originals []json.RawMessage) (_ []json.RawMessage, isForVisitors bool) {
	visitors := miniopolicy.ForVisitors(s.Name, originals)
	s.losses = visitors.Losses(s.Lock != nil)
	for _, loss := range s.losses { // the check of access has only the first few of all buckets
		s.noteRoutine("Visitors lose a right: " + strings.TrimSuffix(loss, ".") + ".")
	}
	if !visitors.MayStay || slices.ContainsFunc(originals, isAboutCaller) {
		return visitors.Statements, true
	}
	if s.Versioning != metadata.Unversioned && len(visitors.Lacking) > 0 {
		s.noteClosedVersions(strings.Join(visitors.Lacking, ", "))
	}
	return originals, false
}

// takenStatements are those of a policy that come.
type takenStatements struct{ all, denials []json.RawMessage }

func (t takenStatements) hasAllowance() bool { return len(t.all) > len(t.denials) }

// takeStatements returns the statements that come, and notes the others.
func (s *settings) takeStatements(statements []json.RawMessage) (taken takenStatements) {
	for _, text := range statements {
		denies := !isAllowance(text)
		if err := s.checkStatement(text); err != nil {
			s.lacksGuard = s.lacksGuard || denies
			why := strings.TrimPrefix(reason(err), "Statement 1: ")
			s.note("No part of this statement comes. %s The statement: %s", why, text)
			continue
		}
		taken.all = append(taken.all, text)
		if denies {
			taken.denials = append(taken.denials, text)
		}
	}
	if s.lacksGuard && taken.hasAllowance() {
		s.note("No statement that allows comes, because something that restricts access does not. The policy: %s",
			policyOf(statements...))
		taken.all = taken.denials
	}
	return taken
}

func isAllowance(statement json.RawMessage) bool {
	var head struct{ Effect string }
	_ = json.Unmarshal(statement, &head) // whatever is no allowance counts as a denial
	return head.Effect == "Allow"
}

// visitorLosses says what the bucket's policy allows to clients without a key only at the source.
func (s *settings) visitorLosses() []string {
	if s.publicLeft > 0 {
		return append([]string{"an allowance of the bucket's policy does not come"}, s.losses...)
	}
	return s.losses
}

// countPublic counts the allowances for everybody, also those that weedd cannot parse.
func countPublic(statements []json.RawMessage) (n int) {
	for _, text := range statements {
		if effectOnEverybody(text) == "Allow" {
			n++
		}
	}
	return n
}

// effectOnEverybody returns "" for a statement that concerns only named users.
func effectOnEverybody(statement json.RawMessage) string {
	var head struct {
		Effect    string
		Principal json.RawMessage
	}
	_ = json.Unmarshal(statement, &head) // what cannot be read has no effect
	if !bytes.Contains(head.Principal, []byte(`"*"`)) {
		return ""
	}
	return head.Effect
}

// noteClosedVersions names the actions that the allowances lack to cover what they do at MinIO. They are not added,
// because "mc anonymous set none" would leave them in place.
func (s *settings) noteClosedVersions(lacking string) {
	s.losses = append(s.losses, "requests with ?versionId or ?versions need "+lacking+" here")
	s.note("Visitors lose the requests with ?versionId or ?versions. "+
		"If they need them, add %s to the policy after the finish. "+
		"Then mc anonymous set none no longer closes the bucket.", lacking)
}

// forVisitors limits statements to anonymous requests, to which alone MinIO applies the policy of a bucket. The
// allowances need that as well as the denials, or a key without rights would get what visitors are denied.
//
// A policy that only allows, treats all callers alike, and gives no more here than at MinIO, does not need it,
// since a key gains only what it could have by not signing. Such a policy must stay as it is, because "mc anonymous set
// none" reports success without removing a statement that has a condition.
func forVisitors(statements []json.RawMessage) (limited []json.RawMessage, _ error) {
	const operator, key = "Null", "aws:userid"
	for _, text := range statements {
		var elements map[string]json.RawMessage
		var known struct {
			Condition map[string]map[string]json.RawMessage
		}
		known.Condition = map[string]map[string]json.RawMessage{operator: {}}
		if err := cmp.Or(json.Unmarshal(text, &elements), json.Unmarshal(text, &known)); err != nil {
			return nil, err
		}
		if known.Condition[operator][key] != nil {
			return nil, sentence("MinIO and weedd differ on whether a visitor has an " + key + ".")
		}
		known.Condition[operator][key] = json.RawMessage(`"true"`)
		elements["Condition"], _ = json.Marshal(known.Condition) // all was read as JSON
		statement, _ := json.Marshal(elements)
		limited = append(limited, statement)
	}
	return limited, nil
}

var aboutCaller = regexp.MustCompile(`(?i)\$\{|"aws:user(id|name)"`)

// isAboutCaller reports whether a statement has a variable, or a condition that tells a key from a visitor. Unchanged,
// it could give keys here what it gives nobody at MinIO.
func isAboutCaller(statement json.RawMessage) bool { return aboutCaller.Match(statement) }

// noteNewAccess says where the same policy may admit more here than at the source.
func (s *settings) noteNewAccess(allows, isForVisitors bool) {
	if miniopolicy.DependsOnConnection(s.Policy) {
		s.note("It %s", miniopolicy.ProxyWarning)
	}
	if !s.isMinIO {
		return
	}
	if isForVisitors {
		s.note("As at MinIO, it applies only to anonymous requests. " +
			"For that, each statement gets a condition on aws:userid, " +
			"and lists the actions that it covers at MinIO. " +
			"So mc anonymous set is refused for the bucket; use mc anonymous set-json instead.")
	} else {
		s.noteRoutine("What it allows to everybody, weedd also allows to all keys. " +
			"MinIO allows it only to anonymous requests.")
	}
	if allows && !isForVisitors {
		s.noteRoutine("Here s3:GetObject does not cover old versions.")
	}
}

// statementsOf returns the statements of a policy, each in one line.
func statementsOf(document []byte) (statements []json.RawMessage, _ error) {
	var line bytes.Buffer
	if err := json.Compact(&line, document); err != nil {
		return nil, err
	}
	var d struct{ Statement json.RawMessage }
	if err := json.Unmarshal(line.Bytes(), &d); err != nil {
		return nil, err
	}
	if json.Unmarshal(d.Statement, &statements) != nil { // one needs no list
		return []json.RawMessage{d.Statement}, nil
	}
	return statements, nil
}

func policyOf(statements ...json.RawMessage) []byte {
	elements := map[string]any{"Version": "2012-10-17", "Statement": statements}
	document, _ := json.Marshal(elements) // they were read as JSON
	return document
}

// checkStatement refuses a statement that weedd cannot evaluate, or that may allow more here than at the source.
func (s *settings) checkStatement(text json.RawMessage) error {
	parsed, err := policy.Parse(s.Name, string(policyOf(text)))
	if err != nil {
		return err
	}
	if s.isMinIO {
		if err := miniopolicy.CheckForVisitors(text); err != nil {
			return sentence(err.Error() + ".")
		}
	}
	switch users := strings.Join(parsed.Keys(), ", "); {
	case users == "":
	case !parsed.Statements[0].Deny:
		return sentence("It allows something to " + users + ", " +
			"and keys of these names may belong to somebody else here. " +
			"If they are right, put it again after the import.")
	case !s.isMinIO:
		s.note("A denial names %s. It applies only to keys that have these names when the import is finished.", users)
	}
	return nil
}
