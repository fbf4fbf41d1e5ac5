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
func (s *settings) takePolicy(document []byte) (comes bool, _ error) {
	statements, err := statementsOf(document)
	if err != nil {
		return false, err
	}
	mustLimitToVisitors := false
	if s.isMinIO {
		statements, mustLimitToVisitors = s.readAsMinIO(statements)
	}
	// Each allowance for everybody counts as left behind until the policy is set, so that the early returns are right.
	s.publicLeft = countPublic(statements)
	taken := s.takeStatements(statements)
	if len(taken.all) == 0 {
		return false, nil
	}
	if mustLimitToVisitors {
		if taken.all, err = forVisitors(taken.all); err != nil {
			return false, err
		}
	}
	if mustLimitToVisitors || len(taken.all) < len(statements) {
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
	s.noteNewAccess(taken.hasAllowance(), mustLimitToVisitors)
	return true, nil
}

// readAsMinIO returns statements that give visitors, the clients without a key, what the originals give them at MinIO,
// and notes what they lose. Unless these are the originals, isForVisitors tells the caller to limit them to visitors.
//
// The originals may stay if they only allow, treat all callers alike, and give no more here than at MinIO. A key then
// gains only what it could have by not signing. They are not limited to visitors, because the limit is a condition, and
// "mc anonymous set none" reports success without removing a statement that has one.
func (s *settings) readAsMinIO(originals []json.RawMessage) (_ []json.RawMessage, isForVisitors bool) {
	visitors := miniopolicy.ForVisitors(s.Name, originals)
	s.losses = visitors.Losses(s.Lock != nil)
	for _, loss := range s.losses { // each gets a note, since the check of access shows only the first few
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

// takeStatements returns the statements that can be imported, and notes why the others cannot. If a denial or a setting
// that restricts access is left out, it returns only denials, so that the bucket is not more open than at the source.
func (s *settings) takeStatements(statements []json.RawMessage) (taken takenStatements) {
	for _, text := range statements {
		denies := !isAllowance(text)
		if err := s.checkStatement(text); err != nil {
			s.lacksGuard = s.lacksGuard || denies
			why := strings.TrimPrefix(reason(err), "Statement 1: ") // it was checked alone, so the number would mislead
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

// effectOnEverybody returns the Effect of a statement whose principal is "*". For any other statement it returns "".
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

// noteClosedVersions notes that visitors lose the requests for versions. lacking names the actions that the policy
// would need for those. The import does not add them, because "mc anonymous set none" would leave them in place.
func (s *settings) noteClosedVersions(lacking string) {
	s.losses = append(s.losses, "requests with ?versionId or ?versions need "+lacking+" here")
	s.note("Visitors lose the requests with ?versionId or ?versions. "+
		"If they need them, add %s to the policy after the finish. "+
		"Then mc anonymous set none no longer closes the bucket.", lacking)
}

// forVisitors limits statements to anonymous requests, since MinIO applies a bucket's policy only to those. The
// allowances need the limit as well as the denials. Otherwise a key without rights would get what visitors are denied.
func forVisitors(statements []json.RawMessage) (limited []json.RawMessage, _ error) {
	const operator, key = "Null", "aws:userid"
	for _, text := range statements {
		// The statement is decoded twice: elements keeps all of it, and parsed opens its Condition for the change.
		var elements map[string]json.RawMessage
		var parsed struct {
			Condition map[string]map[string]json.RawMessage
		}
		parsed.Condition = map[string]map[string]json.RawMessage{operator: {}} // Unmarshal adds to it
		if err := cmp.Or(json.Unmarshal(text, &elements), json.Unmarshal(text, &parsed)); err != nil {
			return nil, err
		}
		if parsed.Condition[operator][key] != nil {
			return nil, sentence("MinIO and weedd differ on whether a visitor has an " + key + ".")
		}
		parsed.Condition[operator][key] = json.RawMessage(`"true"`)
		elements["Condition"], _ = json.Marshal(parsed.Condition) // all was read as JSON
		statement, _ := json.Marshal(elements)
		limited = append(limited, statement)
	}
	return limited, nil
}

var aboutCaller = regexp.MustCompile(`(?i)\$\{|"aws:user(id|name)"`)

// isAboutCaller reports whether a statement has a variable, or a condition that tells a key from a visitor. Unchanged,
// it could give keys here what it gives nobody at MinIO.
func isAboutCaller(statement json.RawMessage) bool { return aboutCaller.Match(statement) }

// noteNewAccess notes how the imported policy may admit other callers here than at the source.
func (s *settings) noteNewAccess(hasAllowance, isForVisitors bool) {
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
		return
	}
	s.noteRoutine("What it allows to everybody, weedd also allows to all keys. " +
		"MinIO allows it only to anonymous requests.")
	if hasAllowance {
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
	if json.Unmarshal(d.Statement, &statements) != nil { // a single statement need not be in a list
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
