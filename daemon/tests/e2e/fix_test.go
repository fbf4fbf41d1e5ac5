//go:build e2e

package e2e

import (
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/cli/clitest"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// openQuestion matches the end of a screen on which weedd fix waits for an answer. Its group is the phrase, if one is due.
var openQuestion = regexp.MustCompile(`(?:\[yes/WAIT\]|\[y/N\]|Enter waits:|Type "(.*)", or only press Enter to wait:) $`)

// fix runs weedd fix at a terminal, agrees to everything, and stops and starts weedd when told. It returns the screen.
func (h diskHost) fix() (text string, exit int) {
	screen, tty := clitest.OpenTerminal(h.t)
	cmd := exec.CommandContext(h.t.Context(), h.binary, "fix", "--config", h.config, "--master", h.master())
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	check(h.t, cmd.Start())
	tty.Close()
	for buffer := make([]byte, 4096); ; {
		n, err := screen.Read(buffer)
		if err != nil { // the command has ended
			break
		}
		text += string(buffer[:n])
		question := text[strings.LastIndexByte(text, '\n')+1:]
		if match := openQuestion.FindStringSubmatch(question); match != nil {
			must(screen.WriteString(h.answer(question, match[1]) + "\n"))(h.t)
		}
	}
	_ = cmd.Wait() // the exit code is returned
	h.t.Logf("weedd fix:\n%s", text)
	return text, cmd.ProcessState.ExitCode()
}

func (h diskHost) answer(question, phrase string) string {
	switch {
	case phrase != "":
		return phrase
	case strings.Contains(question, "Where is your backup"):
		return "none"
	case strings.Contains(question, "Copy them into"):
		return ""
	case strings.Contains(question, "Is weedd stopped?"):
		h.stop()
	case strings.Contains(question, "Is it started?"):
		h.start()
	}
	return "yes"
}

// fixingDisks lets weedd fix replace one disk, and then two, with the real supervisor.
func fixingDisks(t *testing.T, binary string) {
	t.Parallel()
	h := newDiskHost(t, binary, 3)
	h.env = append(h.env, "WEEDD_MASTER_DEFAULT_REPLICATION=002", "WEEDD_MASTER_CODE_AFTER=0s") // so that the last disk has all objects
	h.logs.Expect(slices.Concat(warnings.HostDiskLost, warnings.StateLost, warnings.MetadataLost)...)
	h.startWhole()
	l := newLedger(t, h.sdk())
	l.load()
	l.await(100)
	l.end()

	for _, c := range []struct {
		lost  []int
		shows []string
	}{
		{[]int{2}, []string{"All data can still be read", "$ weedd disk replace"}},
		{[]int{1, 3}, []string{"$ weedd recover", "--force", "--sweep"}},
	} {
		h.awaitWhole()
		h.stop()
		for _, number := range c.lost {
			h.lose(h.disk(number))
		}
		h.start()
		testkit.AwaitWithin(t, wholeWithin, "the status names a disk", func() error {
			if _, out, errOut := tool(t, binary, "status", "--master", h.master()); !strings.Contains(out, "is missing") {
				return errors.New(out + errOut)
			}
			return nil
		})
		text, _ := h.fix()
		for _, want := range c.shows {
			if !strings.Contains(text, want) {
				t.Fatalf("after the loss of the disks %v, weedd fix has not shown %q", c.lost, want)
			}
		}
		h.awaitWhole()
		l.verify()
	}
	if text, exit := h.fix(); exit != 0 || !strings.Contains(text, "The store is healthy") {
		t.Errorf("exit code %d", exit)
	}
}
