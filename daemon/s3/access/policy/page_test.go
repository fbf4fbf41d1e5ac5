package policy

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile("../../../../daemon/docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestTheExampleOfTheGuideIsValid(t *testing.T) {
	_, example, _ := strings.Cut(readPage(t, "guide/BUCKETS.md"), "```json")
	example, _, _ = strings.Cut(example, "```")
	if _, err := Parse("photos", example); err != nil {
		t.Error(err)
	}
}

func TestTheExampleForAKeyIsValid(t *testing.T) {
	_, example, _ := strings.Cut(readPage(t, "guide/ACCESS.md"), "## A policy for a key")
	_, example, _ = strings.Cut(example, "```json")
	example, _, _ = strings.Cut(example, "```")
	if _, err := bound(example, Variables{}); err != nil {
		t.Error(err)
	}
}

func TestThePageHasAllActionsAndKeys(t *testing.T) {
	page := readPage(t, "reference/S3-ACCESS.md")
	listed := map[Action]bool{}
	for _, cell := range regexp.MustCompile(`(?m)^\| (?:read|write|own|none suffices) \| .* \| (.*) \|$`).FindAllStringSubmatch(page, -1) {
		for name := range strings.SplitSeq(cell[1], ", ") {
			name, versioned := strings.CutSuffix(name, `\*`)
			a := Action("s3:" + name)
			listed[a] = true
			if versioned {
				listed[a.OnVersion()] = true
			}
			if a.Class() == Unknown {
				t.Errorf("the page has the unknown action %s", a)
			}
		}
	}
	for a := range Actions {
		if !listed[a] && !a.NeedsNoBucket() {
			t.Errorf("the page lacks %s", a)
		}
	}
	for _, key := range factNames {
		if !strings.Contains(page, key) {
			t.Errorf("the page lacks %s", key)
		}
	}
}
