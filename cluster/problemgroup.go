package cluster

import (
	"fmt"
	"strings"
)

// ProblemGroup is a group of problems that differ only in names and numbers.
type ProblemGroup []ViewProblem

// maxUngrouped is how many problems of one kind are still shown one by one.
const maxUngrouped = 3

// Kind returns severity and text, with every word that contains a digit masked. Problems
// that differ only in names and numbers have the same kind.
func (p ViewProblem) Kind() string {
	words := strings.Fields(p.What)
	for i, w := range words {
		if strings.ContainsAny(w, "0123456789") {
			words[i] = "#"
		}
	}
	return p.Severity + " " + strings.Join(words, " ")
}

// GroupProblems groups the problems of one kind if there are more than maxUngrouped of them. It
// keeps their order.
func GroupProblems(problems []ViewProblem) (out []ProblemGroup) {
	count, at := map[string]int{}, map[string]int{}
	for _, p := range problems {
		count[p.Kind()]++
	}
	for _, p := range problems {
		k := p.Kind()
		i, again := at[k]
		if again && count[k] > maxUngrouped {
			out[i] = append(out[i], p)
			continue
		}
		at[k] = len(out)
		out = append(out, ProblemGroup{p})
	}
	return out
}

func (a ProblemGroup) String() string {
	if len(a) == 1 {
		return a[0].What
	}
	return fmt.Sprintf("%d like this one: %s", len(a), a[0].What)
}

// Severity returns the severity that all of them share.
func (a ProblemGroup) Severity() string { return a[0].Severity }
