package repo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var takeOut = flag.String("protections", "", "take out the protections whose titles match this regexp")

// attempts is how often tests must pass without a protection before it counts as not missed. A test that
// notices a change in half of its runs passes them all less than once in a million times.
const attempts = 20

// One of the tests must fail while a protection is out. The files of the project stay as they are.
func TestProtectionsAreMissed(t *testing.T) {
	if *takeOut == "" {
		t.Skip("make protections runs this")
	}
	s := projectSource(t)
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, p := range selectedProtections(t, s) {
		t.Run(p.title, func(t *testing.T) {
			switch err := p.takeOut(ctx, t, s); {
			case errors.Is(err, errSkipped):
				t.Skipf("NOT CHECKED: the protection %s: %v", p, err)
			case err != nil:
				t.Errorf("%s: %v", p, err)
			}
		})
		if ctx.Err() != nil {
			t.Fatal("interrupted")
		}
	}
}

func selectedProtections(t *testing.T, s *source) []protection {
	t.Helper()
	chosen, err := regexp.Compile(*takeOut)
	if err != nil {
		t.Fatal(err)
	}
	all := slices.DeleteFunc(allProtections(t, s), func(p protection) bool { return !chosen.MatchString(p.title) })
	if len(all) == 0 {
		t.Fatalf("no protection matches %q", chosen)
	}
	return all
}

var (
	errSkipped = errors.New("a test was skipped on this machine")

	// failureRE matches what a test program prints for a failed test or a crash, but not for a wrong flag.
	failureRE = regexp.MustCompile(`(?m)^(--- FAIL: Test|panic: |fatal error: )`)
)

// takeOut builds the tests without the protection, and runs them until one fails. It then returns nil.
// If ctx ends first, the error is that of ctx.
func (p protection) takeOut(ctx context.Context, t *testing.T, s *source) error {
	t.Helper()
	scratch, err := os.MkdirTemp("", "protection") // shorter than t.TempDir, for tests that make sockets in it
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch) // also what killed processes have left
	overlay, err := p.writeOverlay(s, scratch)
	if err != nil {
		return err
	}
	program := filepath.Join(scratch, "tests")
	output, err := runIn(ctx, p.dir, scratch, "go", "test", "-c", "-o", program, "-overlay", overlay, "-tags", "e2e", "-vet", "off")
	if err != nil {
		return fmt.Errorf("build the tests: %w\n%s", err, output)
	}
	for attempt := range attempts {
		output, err = runIn(ctx, p.dir, scratch, program, p.testFlags()...)
		switch {
		case err != nil && failureRE.MatchString(output):
			if attempt > 0 {
				t.Logf("the tests have passed %d times before one failed: make them surer", attempt)
			}
			return nil
		case err != nil:
			return fmt.Errorf("run the tests: %w\n%s", err, output)
		case strings.Contains(output, "--- SKIP: Test"):
			return errSkipped
		}
	}
	return fmt.Errorf("none of %s has failed in %d runs. The last one printed:\n%s", p.fails, attempts, output)
}

// writeOverlay returns a file for the flag -overlay of go test, which replaces the old text by the new one.
func (p protection) writeOverlay(s *source, dir string) (string, error) {
	file, text, err := p.apply(s)
	if err != nil {
		return "", err
	}
	original, err := filepath.Abs(filepath.Join(root, file))
	if err != nil {
		return "", err
	}
	changed, overlay := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	content, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	return overlay, errors.Join(err, os.WriteFile(changed, []byte(text), 0o600), os.WriteFile(overlay, content, 0o600))
}

func (p protection) testFlags() []string {
	var patterns []string
	for _, name := range p.fails {
		patterns = append(patterns, "^"+strings.ReplaceAll(name, "/", "$/^")+"$")
	}
	return []string{"-test.v", "-test.failfast", "-test.timeout", "10m", "-test.run", strings.Join(patterns, "|")}
}

// runIn runs a program in a directory of the project, with its temporary files in scratch. If ctx ends, it kills
// the program with its children, and returns the error of ctx.
func runIn(ctx context.Context, dir, scratch, program string, args ...string) (output string, err error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = filepath.Join(root, dir)
	cmd.Env = append(cmd.Environ(), "TMPDIR="+scratch)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return string(out), cmp.Or(ctx.Err(), err)
}
