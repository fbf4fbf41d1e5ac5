package s3import

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// Outcome is the result of a check.
type Outcome string

// The outcomes.
const (
	Held    Outcome = "held"
	Differs Outcome = "differs"
	NotRun  Outcome = "not run"
)

// Check is one comparison of weedd with the source.
type Check struct {
	Name    string  `json:"name"`
	Bucket  string  `json:"bucket,omitempty"` // "" if it concerns all
	Outcome Outcome `json:"outcome"`
	// Failed says that it did not run to its end because of an error. It is false for a check that the source does not
	// offer, or that the credentials may not make.
	Failed      bool     `json:"failed,omitempty"`
	Detail      string   `json:"detail,omitempty"` // what was compared, what to do, or why it did not run
	Differences int64    `json:"differences,omitempty"`
	Examples    []string `json:"examples,omitempty"` // the first few differences
	// Partial says that it had to do without the source's present users. So it cannot refute what a full check has
	// found.
	Partial bool `json:"partial,omitempty"`
	// AllowsFinish leaves it to the operator whether to finish despite the differences.
	AllowsFinish bool `json:"-"`
}

// Differ notes one difference.
func (c *Check) Differ(format string, args ...any) {
	c.Outcome = Differs
	c.Differences++
	if len(c.Examples) < maxExamples {
		c.Examples = append(c.Examples, fmt.Sprintf(format, args...))
	}
}

// absorb merges another result of the same check into c. Each example that c lacks, and has room for, becomes one more
// difference. The counts are not added up, since they may be of the same differences. c only gets at least other's.
func (c *Check) absorb(other Check) {
	c.Examples = slices.Clone(c.Examples) // a copy of c may share the slice
	for _, example := range other.Examples {
		if !slices.Contains(c.Examples, example) && len(c.Examples) < maxExamples {
			c.Differ("%s", example)
		}
	}
	c.Differences = max(c.Differences, other.Differences)
}

// End sets the outcome. err is what has ended the check early, or nil. Differences that it has found until then still
// count.
func (c *Check) End(err error) {
	if err != nil {
		c.Failed, c.Detail = !IsNotOffered(err), err.Error()
	}
	switch {
	case c.Differences > 0:
		c.Outcome = Differs
	case err != nil:
		c.Outcome = NotRun
	default:
		c.Outcome = Held
	}
}

// IsProblem reports whether the check makes the exit code 1.
func (c Check) IsProblem() bool { return c.Outcome == Differs || c.Failed }

// RefusesFinish reports whether the check keeps the import from being finished.
func (c Check) RefusesFinish() bool { return c.Failed || (c.Outcome == Differs && !c.AllowsFinish) }

var errNotOffered = errors.New("the source answers with something else than was asked for")

// IsNotOffered reports whether the source has refused a request because it lacks the call, or because the credentials
// may not make it.
func IsNotOffered(err error) bool {
	if errors.Is(err, errNotOffered) {
		return true
	}
	refusal := refusalOf(err)
	switch refusal.Code {
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "NoSuchBucket":
		return false
	case "NotImplemented":
		return true
	}
	switch refusal.Status {
	case http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return true
	}
	return refusal.Status == http.StatusUpgradeRequired // MinIO's answer to an admin call that it does not know
}
