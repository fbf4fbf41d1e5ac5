package alerts

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

// record is what a channel was last told. Masters exchange it as JSON.
type record struct {
	At       time.Time     `json:"at"`
	Problems []toldProblem `json:"problems"`
}

type toldProblem struct {
	identity
	What string `json:"what"`
}

// The most characters of a problem's sentence in a message, and in its subject.
const maxWhat, maxHeadline = 400, 70

func (r record) has(id identity) bool {
	return slices.ContainsFunc(r.Problems, func(p toldProblem) bool { return p.identity == id })
}

// report is the difference between what a channel was told and what is listed now.
type report struct {
	begun  []*trouble
	ended  []toldProblem
	lasts  []*trouble
	hasDue bool          // one of begun is worth a message by itself
	told   []toldProblem // what the channel knows after this report
}

// compare returns the report for a channel. It leaves out the troubles for which skips is true.
func (k *tracker) compare(told record, skips func(identity) bool) (r report) {
	for _, p := range told.Problems {
		if k.hasEnded(p.identity) {
			r.ended = append(r.ended, p)
		} else {
			r.told = append(r.told, p)
		}
	}
	for _, t := range k.present {
		switch {
		case told.has(t.identity):
			r.lasts = append(r.lasts, t)
		case !skips(t.identity) && t.listed >= joinAfter:
			r.begun = append(r.begun, t)
			r.hasDue = r.hasDue || t.isDue()
			r.told = append(r.told, toldProblem{t.identity, t.sentence()})
		}
	}
	r.begun, r.lasts = errorsFirst(r.begun), errorsFirst(r.lasts)
	return r
}

func errorsFirst(troubles []*trouble) []*trouble {
	var errors, warnings []*trouble
	for _, t := range troubles {
		if t.isError() {
			errors = append(errors, t)
		} else {
			warnings = append(warnings, t)
		}
	}
	return append(errors, warnings...)
}

// headline returns the news for the subject. If problems have only ended, it must not read like a new alarm.
func (r report) headline(health string) string {
	state := r.describeHealth(health)
	if len(r.begun) > 0 || len(r.ended) == 0 || state == "healthy" {
		return state
	}
	return fmt.Sprintf("%s no longer listed; now: %s", volume.Count(len(r.ended), "problem"), state)
}

// describeHealth returns the health. If that only counts errors, or says "healthy", it adds the first problem's beginning.
func (r report) describeHealth(health string) string {
	listed := slices.Concat(r.begun, r.lasts)
	if len(listed) == 0 {
		return health
	}
	first, _, _ := strings.Cut(listed[0].sentence(), "; ") // advice may follow
	first = shorten(first, maxHeadline)
	switch {
	case strings.IndexFunc(health, unicode.IsDigit) == 0:
		return health + ": " + first
	case strings.HasPrefix(health, "healthy"):
		return "healthy, but " + first
	}
	return health
}

func (r report) hasNews() bool { return r.hasDue || len(r.ended) > 0 }

func (r report) hasError() bool {
	return slices.ContainsFunc(slices.Concat(r.begun, r.lasts), (*trouble).isError)
}

// text returns the body of the message, which ends with signature. If that has more than limit bytes, it leaves out
// whole problems, since a shortened command could name another disk.
func (r report) text(signature string, limit int) string {
	const roomForCount = 60
	var b strings.Builder
	room, leftOut := limit-len(signature)-roomForCount, 0
	addSection := func(heading string, paragraphs [][]string) {
		for _, lines := range paragraphs {
			paragraph := heading + joinLines(lines)
			if b.Len() == 0 && len(paragraph) > room {
				paragraph = heading + joinLines([]string{lines[0], "→ weedd status says what to do"})
			}
			if b.Len() > 0 && b.Len()+len(paragraph) > room {
				leftOut++
				continue
			}
			b.WriteString(paragraph)
			heading = ""
		}
	}
	addSection("", paragraphsOf(r.begun))
	var ended [][]string
	for _, p := range r.ended {
		ended = append(ended, []string{"- " + p.What})
	}
	addSection("No longer listed:\n", ended)
	addSection("Still listed:\n", paragraphsOf(r.lasts))
	if leftOut > 0 {
		fmt.Fprintf(&b, "This message has no room for %s.\n\n", volume.Count(leftOut, "more problem"))
	}
	return b.String() + signature
}

// paragraphsOf returns the lines of each trouble: what it is, and the advice.
func paragraphsOf(troubles []*trouble) (paragraphs [][]string) {
	for _, t := range troubles {
		label := "Warning: "
		if t.Severity == cluster.SeverityError {
			label = "Error: "
		}
		lines := []string{label + t.sentence()}
		for _, step := range t.problems[0].Advice() {
			lines = append(lines, "→ "+step)
		}
		paragraphs = append(paragraphs, lines)
	}
	return paragraphs
}

func (t *trouble) sentence() string { return shorten(t.problems.String(), maxWhat) }

func shorten(text string, limit int) string {
	if characters := []rune(text); len(characters) > limit {
		return string(characters[:limit]) + "..." // in ASCII, so that a header needs no encoding
	}
	return text
}

// joinLines returns a paragraph. A name in one of the lines cannot begin another.
func joinLines(lines []string) (paragraph string) {
	for _, line := range lines {
		paragraph += textfile.EscapeLine(line) + "\n"
	}
	return paragraph + "\n"
}
