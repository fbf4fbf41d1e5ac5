package repo

import (
	"go/build"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// selection is the tests that one command in the Makefile runs.
type selection struct {
	target   string
	tags     []string
	packages []string       // directories; "..." stands for all
	run      *regexp.Regexp // for the names of top-level tests
}

// testFunc is a top-level test in the source.
type testFunc struct{ dir, file, name string }

var (
	targetRE  = regexp.MustCompile(`^([a-z][\w-]*):`)
	topTestRE = regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)
	stepRE    = regexp.MustCompile(`(?m)(?:^ *|\{ )(?:run|beside|yielding|try) ([a-z][\w-]*)`)
)

// root is the root of the repository.
const root = "../../.."

func projectFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// selections finds the commands of a Makefile that run tests: go test and ansible/lab/e2e.
func selections(makefile string) (all []selection) {
	target := ""
	for line := range strings.Lines(strings.ReplaceAll(makefile, "\\\n", " ")) {
		if m := targetRE.FindStringSubmatch(line); m != nil {
			target = m[1]
		}
		if !strings.HasPrefix(line, "\t") {
			continue
		}
		for command := range strings.SplitSeq(line, ";") {
			if _, args, ok := strings.Cut(command, "$(GO) test "); ok {
				all = append(all, goTest(target, strings.Fields(args)))
			} else if _, stories, ok := strings.Cut(command, " ansible/lab/e2e Test"); ok {
				for story := range strings.FieldsSeq("Test" + stories) {
					all = append(all, goTest(target, []string{"-tags", "e2e", "-run", story, "./ansible/lab"}))
				}
			}
		}
	}
	return all
}

func goTest(target string, args []string) selection {
	s := selection{target: target, run: regexp.MustCompile("")}
	for i, arg := range args {
		switch {
		case arg == "-race":
			s.tags = append(s.tags, "race")
		case arg == "-tags":
			s.tags = append(s.tags, strings.Split(args[i+1], ",")...)
		case arg == "-run":
			top, _, _ := strings.Cut(strings.Trim(args[i+1], "'"), "/")
			s.run = regexp.MustCompile(top)
		case strings.HasPrefix(arg, "./"):
			s.packages = append(s.packages, path.Clean(arg))
		}
	}
	return s
}

func (s selection) selects(t *testing.T, f testFunc) bool {
	t.Helper()
	if !s.run.MatchString(f.name) || !slices.Contains(s.packages, f.dir) && !slices.Contains(s.packages, "...") {
		return false
	}
	linux := build.Default
	linux.GOOS, linux.BuildTags, linux.ToolTags = "linux", s.tags, nil
	built, err := linux.MatchFile(path.Join(root, f.dir), f.file)
	if err != nil {
		t.Fatal(err)
	}
	return built
}

// testFuncs returns all tests of the project, whatever their build constraints.
func testFuncs(t *testing.T) (all []testFunc) {
	t.Helper()
	for _, tree := range []string{"ansible", "cluster", "daemon", "packaging", "volume"} {
		err := fs.WalkDir(os.DirFS(root), tree, func(name string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(name, "_test.go") {
				for _, m := range topTestRE.FindAllStringSubmatch(projectFile(t, name), -1) {
					all = append(all, testFunc{path.Dir(name), path.Base(name), m[1]})
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// tierTargets returns the targets that make ci and make nightly run. make test is among them.
func tierTargets(t *testing.T) []string {
	t.Helper()
	return matches(stepRE, projectFile(t, ".ci/run")+projectFile(t, ".ci/nightly"))
}

// A test that no tier runs never fails, and neither does a target that selects nothing.
func TestEveryTestBelongsToATier(t *testing.T) {
	t.Parallel()
	targets := tierTargets(t)
	commands, tests := selections(projectFile(t, "Makefile")), testFuncs(t)
	for _, f := range tests {
		if !slices.ContainsFunc(commands, func(s selection) bool { return slices.Contains(targets, s.target) && s.selects(t, f) }) {
			t.Errorf("neither make ci nor make nightly runs %s in %s/%s", f.name, f.dir, f.file)
		}
	}
	for _, s := range commands {
		if s.run.String() == "-" { // it runs only benchmarks
			continue
		}
		for _, dir := range s.packages { // go test itself refuses a package that does not exist
			in := slices.DeleteFunc(slices.Clone(tests), func(f testFunc) bool { return f.dir != dir })
			if len(in) > 0 && !slices.ContainsFunc(in, func(f testFunc) bool { return s.selects(t, f) }) {
				t.Errorf("make %s selects no test in %s with -run %s and the tags %v", s.target, dir, s.run, s.tags)
			}
		}
	}
}

func TestTheTiersNameTargetsThatExist(t *testing.T) {
	t.Parallel()
	makefile := projectFile(t, "Makefile")
	for _, target := range tierTargets(t) {
		if !strings.Contains(makefile, "\n"+target+":") {
			t.Errorf("a script in .ci names %s, which is no target of the Makefile", target)
		}
	}
}

// A part that is missing in one of the lists would never run.
func TestEveryPartOfNightlyRuns(t *testing.T) {
	t.Parallel()
	script := projectFile(t, ".ci/nightly")
	parts := matches(regexp.MustCompile(`(?m)^part_(\w+)\(\)`), script)
	if list := "all_parts=(" + strings.Join(parts, " ") + ")"; !strings.Contains(script, list) {
		t.Errorf(".ci/nightly should have %s", list)
	}
	if list := "part: [" + strings.Join(parts, ", ") + "]"; !strings.Contains(projectFile(t, ".github/workflows/nightly.yml"), list) {
		t.Errorf("nightly.yml should have %s", list)
	}
}

var (
	workflowStepRE = regexp.MustCompile(`(?m)^[ -]*run:(.*)$`)
	// makeStepRE leaves no room for an expression of the forge, which would put names of tags or branches into a script.
	makeStepRE = regexp.MustCompile(`^ (?:sudo (?:--preserve-env=[A-Z,]+ )?env "PATH=\$PATH" )?make ([a-z][\w-]*)(?: [A-Z]+=\w+)*$`)
)

// Whatever a workflow does can then be tried without a forge.
func TestWorkflowsOnlyCallTargetsThatExist(t *testing.T) {
	makefile := projectFile(t, "Makefile")
	workflows, err := fs.Glob(os.DirFS(root), ".github/workflows/*")
	if err != nil || len(workflows) == 0 {
		t.Fatalf("found no workflows: %v", err)
	}
	for _, workflow := range workflows {
		steps := matches(workflowStepRE, projectFile(t, workflow))
		if len(steps) == 0 {
			t.Errorf("%s runs nothing", workflow)
		}
		for _, step := range steps {
			m := makeStepRE.FindStringSubmatch(step)
			if m == nil {
				t.Errorf("%s runs %q, which is no plain call of make", workflow, step)
			} else if !strings.Contains(makefile, "\n"+m[1]+":") {
				t.Errorf("%s names %s, which is no target of the Makefile", workflow, m[1])
			}
		}
	}
}
