package repo

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// protectionsFile lists, in the directory of a package, what its tests are known to catch.
const protectionsFile = "testdata/protections.txt"

// A protection is something in the code that tests would miss. Its text is a title, which says
// what is broken, and indented lines with a keyword each:
//
//	R1: the ceiling of keys is not raised
//		fails TestWhateverIsProposedTheRulesHold
//		in    cluster/catalog
//		old   c.ceiling = b.To
//		new   c.ceiling = b.From
type protection struct {
	title string
	dir   string   // of the tests
	fails []string // tests, or stories of the drill as TestName/story
	in    string   // the package to change
	old   string   // occurs once in that package, outside its tests
	new   string
}

func parseProtections(dir, text string) (all []protection, err error) {
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		if content == "" || strings.HasPrefix(content, "#") {
			continue
		}
		if !strings.HasPrefix(line, "\t") {
			all = append(all, protection{title: content, dir: dir})
			continue
		}
		if len(all) == 0 {
			return nil, fmt.Errorf("%q follows no title", content)
		}
		p := &all[len(all)-1]
		keyword, value, _ := strings.Cut(content, " ")
		value = strings.TrimSpace(value)
		switch keyword {
		case "fails":
			p.fails = strings.Fields(value)
		case "in":
			p.in = value
		case "old":
			p.old = value
		case "new":
			p.new = value
		default:
			return nil, fmt.Errorf("%q has an unknown keyword", content)
		}
	}
	for _, p := range all {
		if len(p.fails) == 0 || p.in == "" || p.old == "" || p.new == "" {
			return nil, fmt.Errorf("%q cannot be run: it needs the lines fails, in, old and new", p.title)
		}
	}
	return all, nil
}

func TestAProtectionThatCannotBeRunIsRefused(t *testing.T) {
	t.Parallel()
	lines := []string{"R1: a title", "fails TestOne", "in volume", "old a", "new b"}
	if _, err := parseProtections("volume", strings.Join(lines, "\n\t")); err != nil {
		t.Fatal(err)
	}
	for i := 1; i < len(lines); i++ {
		if _, err := parseProtections("volume", strings.Join(slices.Concat(lines[:i], lines[i+1:]), "\n\t")); err == nil {
			t.Errorf("an entry without %q is accepted", lines[i])
		}
	}
}

func allProtections(t *testing.T, s *source) (all []protection) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(s.paths)) {
		dir, found := strings.CutSuffix(name, "/"+protectionsFile)
		if !found {
			continue
		}
		more, err := parseProtections(dir, projectFile(t, name))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		all = append(all, more...)
	}
	return all
}

func (p protection) String() string { return fmt.Sprintf("%s/%s, %q", p.dir, protectionsFile, p.title) }

// findFile returns the file that has the old text.
func (p protection) findFile(s *source) (file string, err error) {
	total := 0
	for name, text := range s.texts {
		if path.Dir(name) != p.in || strings.HasSuffix(name, "_test.go") || !strings.Contains(text, p.old) {
			continue
		}
		file = name
		total += strings.Count(text, p.old)
	}
	if total != 1 {
		return "", fmt.Errorf("the old text %q occurs %d times in %q, and must occur once", p.old, total, p.in)
	}
	return file, nil
}

// apply returns the file that has the old text, and its content with the new text instead.
func (p protection) apply(s *source) (file, changed string, err error) {
	file, err = p.findFile(s)
	return file, strings.Replace(s.texts[file], p.old, p.new, 1), err
}

// hasTest reports whether the package has a test, and the story that follows its name.
func (p protection) hasTest(s *source, name string) bool {
	test, story, hasStory := strings.Cut(name, "/")
	if hasStory && !s.paths[path.Join(p.dir, "testdata", story+".story")] {
		return false
	}
	return slices.Contains(s.code.tests[p.dir], test)
}

func TestProtectionsNameWhatExists(t *testing.T) {
	t.Parallel()
	s := projectSource(t)
	for _, p := range allProtections(t, s) {
		for _, name := range p.fails {
			if !p.hasTest(s, name) {
				t.Errorf("%s: the package has no %s", p, name)
			}
		}
		if _, err := p.findFile(s); err != nil {
			t.Errorf("%s: %v", p, err)
		}
	}
}

func TestEveryRuleHasATestThatFailsWithoutIt(t *testing.T) {
	t.Parallel()
	s := projectSource(t)
	all := allProtections(t, s)
	rules := matches(regexp.MustCompile(`(?m)^\*\*([RN]\d+): `), s.texts["daemon/docs/internals/RULES.md"])
	if len(rules) == 0 {
		t.Fatal("found no rules")
	}
	for _, rule := range rules {
		breaksRule := func(p protection) bool { return strings.HasPrefix(p.title, rule+": ") }
		if !slices.ContainsFunc(all, breaksRule) {
			t.Errorf("no %s names a test that fails without %s", protectionsFile, rule)
		}
	}
}
