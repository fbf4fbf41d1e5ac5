//go:build e2e

package drill

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
)

var (
	seedCount = flag.Uint64("drill.seeds", fixedSeeds, "how many seeds to run")
	seedBase  = flag.Uint64("drill.base", 1, "the first seed")
	oneSeed   = flag.Uint64("drill.seed", 0, "run only this seed")
	storyFile = flag.String("drill.story", "", "run only the story in this file")
	tries     = flag.Int("drill.tries", 2, "how often TestShorten plays a story before it counts as passing")
	soakTime  = flag.Duration("drill.for", 0, "run seeds for this long, instead of -drill.seeds")
	keepDir   = flag.String("drill.keep", filepath.Join(os.TempDir(), "weedd-drill"), "where to keep the stories that fail, with their journals")
)

// chosenStory returns the story that the flags name, if any.
func chosenStory(t *testing.T) (story, bool) {
	if *storyFile == "" {
		return draw(*oneSeed), *oneSeed != 0
	}
	return readStory(t, *storyFile), true
}

func readStory(t *testing.T, path string) story {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseStory(string(text))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return s
}

// keep saves a story and its journal, and returns the path of the story.
func keep(t *testing.T, name string, s story, o outcome) string {
	path := filepath.Join(*keepDir, name)
	for _, err := range []error{os.MkdirAll(*keepDir, 0o750), os.WriteFile(path+".story", []byte(s.String()), 0o640), os.WriteFile(path+".log", o.journal, 0o640)} {
		if err != nil {
			t.Error(err)
		}
	}
	return path + ".story"
}

func report(t *testing.T, name string, s story, o outcome) {
	path := keep(t, name, s, o)
	t.Errorf("%s: %.3000s\n\n%s\nthe journal is %s; to shorten the story:\n\tgo test -tags e2e ./daemon/tests/drill -v -run TestShorten -drill.story %s",
		name, o.verdict, s, baseOf(path)+".log", path)
}

func TestStories(t *testing.T) {
	t.Parallel() // with TestFaultsFoundEarlier, so that no core waits for the last seed
	if s, ok := chosenStory(t); ok {
		o, name := run(s), fmt.Sprint("seed-", s.shape.seed)
		if o.verdict != "" {
			report(t, name, s, o)
			return
		}
		t.Logf("passed in %v; the journal is %s.log", o.cpu, baseOf(keep(t, name, s, o)))
		return
	}
	seeds := make(chan uint64)
	var mu sync.Mutex
	var stories int
	var cpu time.Duration
	sent := map[string]bool{"finalize": true} // no seed draws an upgrade; testdata/s3-finalize.story has one
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for seed := range seeds {
				s := draw(seed)
				o := run(s)
				if o.verdict != "" {
					report(t, fmt.Sprint("seed-", seed), s, o)
				}
				mu.Lock()
				for _, name := range o.operations {
					sent[name] = true
				}
				stories, cpu = stories+1, cpu+o.cpu
				if stories%100 == 0 {
					t.Logf("%d stories in %v of processor time", stories, cpu.Round(time.Second))
				}
				mu.Unlock()
			}
		})
	}
	began := time.Now()
	for n := uint64(0); *soakTime == 0 && n < *seedCount || time.Since(began) < *soakTime; n++ {
		seeds <- *seedBase + n
		if *soakTime > 0 && n%5 == 0 && *seedBase < firstMachineSeed {
			seeds <- firstMachineSeed + *seedBase + n
		}
	}
	close(seeds)
	workers.Wait()
	t.Logf("%d stories in %v of processor time", stories, cpu.Round(time.Second))
	if *seedBase != 1 { // other seeds may by chance draw no rare command
		return
	}
	for field := range reflect.TypeFor[cluster.Operation]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); !sent[name] && stories >= 50 && *soakTime == 0 {
			t.Errorf("no story has sent the operation %q: add a verb that types its command", name)
		}
	}
}

// TestFaultsFoundEarlier plays the shortened stories of the faults that the drill has found.
func TestFaultsFoundEarlier(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("testdata/*.story")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no stories: %v", err)
	}
	for _, path := range paths {
		name := baseOf(filepath.Base(path))
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := readStory(t, path)
			if o := run(s); o.verdict != "" {
				report(t, name, s, o)
			}
		})
	}
}

// TestShorten removes from a failing story what it does not need to fail the same check.
func TestShorten(t *testing.T) {
	s, ok := chosenStory(t)
	if !ok {
		t.Skip("needs -drill.seed or -drill.story")
	}
	var last outcome
	fails := func(s story) bool {
		for range *tries { // the scheduler may vary a run
			if o := run(s); o.verdict != "" && (last.verdict == "" || o.check() == last.check()) {
				last = o
				return true
			}
		}
		return false
	}
	for round := 1; !fails(s); round++ {
		if round == 3 {
			t.Fatalf("the story has passed %d times; raise -drill.tries", round**tries)
		}
	}
	s = shorten(s, fails)
	t.Logf("%.3000s\n\n%s\nkept as %s", last.verdict, s, keep(t, fmt.Sprint("short-", s.shape.seed), s, last))
}

// shorten removes runs of steps, long ones first, and then the cluster's peculiarities.
func shorten(s story, fails func(story) bool) story {
	try := func(change func(*story)) bool {
		next := story{s.shape, slices.Clone(s.steps)}
		change(&next)
		if next.String() == s.String() || !fails(next) {
			return false
		}
		s = next
		return true
	}
	for n := (len(s.steps) + 1) / 2; n > 0; n /= 2 {
		for i := 0; i < len(s.steps); {
			if !try(func(s *story) { s.steps = slices.Delete(s.steps, i, min(i+n, len(s.steps))) }) {
				i += n
			}
		}
	}
	try(func(s *story) { s.shape.clients = "" })
	try(func(s *story) { s.shape.guards, s.shape.tight, s.shape.codeAfter = false, false, 0 })
	try(func(s *story) { s.shape.large = false })
	try(func(s *story) { s.shape.team = false })
	try(func(s *story) { s.shape.sealed = false })
	try(func(s *story) { s.shape.trash = 0 })
	try(func(s *story) { s.shape.events = false })
	try(func(s *story) { s.shape.site = "" })
	try(func(s *story) { s.shape.s3, s.shape.events, s.shape.site = false, false, "" })
	return s
}

func TestShortenKeepsTheStepsThatMatter(t *testing.T) {
	s := draw(1)
	s.steps = slices.Concat([]step{{verb: "inspect", pick: 1}}, s.steps, []step{{verb: "inspect", pick: 2}}, s.steps)
	short := shorten(s, func(s story) bool {
		return slices.Contains(s.steps, step{verb: "inspect", pick: 1}) && slices.Contains(s.steps, step{verb: "inspect", pick: 2})
	})
	if len(short.steps) != 2 || short.shape.clients != "" {
		t.Errorf("left:\n%s", short)
	}
}
