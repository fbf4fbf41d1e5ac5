package fix

import (
	"encoding/json"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// A step is a remedy that is due, with the problems that name it.
type step struct {
	cluster.Remedy
	problems []cluster.ViewProblem
}

// key is the same for steps that do the same.
func (s step) key() string {
	text, _ := json.Marshal(s.Remedy) // it has only numbers and strings
	return string(text)
}

// stepsOf returns the steps that the problems name. All lost nodes make one step, and so do all lost copies, so that a
// person sees their whole cost at once.
func stepsOf(problems []cluster.ViewProblem) (steps []step) {
	for _, p := range problems {
		if p.Remedy == nil || !isWellFormed(*p.Remedy) {
			continue
		}
		next := step{*p.Remedy, []cluster.ViewProblem{p}}
		isSummed := next.Kind == cluster.GiveUpNodes || next.Kind == cluster.GiveUpCopies
		i := slices.IndexFunc(steps, func(s step) bool { return s.Kind == next.Kind && (isSummed || s.key() == next.key()) })
		if i < 0 {
			steps = append(steps, next)
		} else {
			steps[i].add(next)
		}
	}
	for i, s := range steps {
		steps[i].Nodes, steps[i].Masters = sortedSet(s.Nodes), sortedSet(s.Masters)
		steps[i].Volumes = sortedSet(s.Volumes)
	}
	return steps
}

func (s *step) add(other step) {
	s.problems = append(s.problems, other.problems...)
	s.Nodes, s.Masters = append(s.Nodes, other.Nodes...), append(s.Masters, other.Masters...)
	s.Volumes = append(s.Volumes, other.Volumes...)
	if s.Promote == nil {
		s.Promote = other.Promote
	} else {
		maps.Copy(s.Promote, other.Promote)
	}
}

func sortedSet[T ~string | ~uint32](values []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(values)))
}

// plainWord matches what no command can take for a flag, or for a list.
var plainWord = regexp.MustCompile(`^\w[\w.:-]*$`)

// isWellFormed reports whether a remedy has what its kind needs, and only values that can be arguments.
func isWellFormed(r cluster.Remedy) bool {
	for _, id := range slices.Concat(r.Nodes, r.Masters, slices.Collect(maps.Values(r.Promote))) {
		if !plainWord.MatchString(string(id)) {
			return false
		}
	}
	if r.Collection != "" && !(plainWord.MatchString(r.Collection) && volume.IsReserved(r.Collection)) {
		return false
	}
	hasOnePath := len(r.Paths) == 1 && isPlainPath(r.Paths[0])
	switch r.Kind {
	case cluster.DrainDisk, cluster.ExchangeDisk, cluster.UseDisk:
		return hasOnePath && len(r.Nodes) == 1
	case cluster.ReturnDisk, cluster.RescueDisk, cluster.ReplaceDisk, cluster.GiveUpDisk:
		return hasOnePath
	case cluster.RecoverMasters:
		return r.On != "" && (hasOnePath || len(r.Paths) == 0)
	case cluster.MergeForks:
		return len(r.Volumes) > 0
	}
	return !slices.ContainsFunc(r.Paths, func(name string) bool {
		return strings.Contains(name, ",") || !isPlainPath(name) && !plainWord.MatchString(name)
	})
}

func isPlainPath(name string) bool { return strings.HasPrefix(name, "/") && path.Clean(name) == name }
