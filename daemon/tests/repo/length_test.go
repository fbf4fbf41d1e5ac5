package repo

import (
	"path"
	"strings"
	"testing"
)

const guideFolder = "daemon/docs/guide/"

// What every user reads stays short enough to be finished. Words count as for "wc -w".
func TestTheReadmeAndTheGuideAreShort(t *testing.T) {
	t.Parallel()
	s := projectSource(t)
	for _, part := range []struct {
		name, prefix string
		limit        int
	}{
		{"the README", "README.md", 900},
		{"the guide", guideFolder, 18_000},
	} {
		words := 0
		for page, text := range s.texts {
			if strings.HasPrefix(page, part.prefix) && path.Ext(page) == ".md" {
				words += len(strings.Fields(text))
			}
		}
		if words == 0 || words > part.limit {
			t.Errorf("%s has %d words, and should have 1 to %d", part.name, words, part.limit)
		}
	}
}

func TestEachPageOfTheGuideBeginsWithWhatToType(t *testing.T) {
	t.Parallel()
	const limit = 100
	for page, text := range projectSource(t).texts {
		if !strings.HasPrefix(page, guideFolder) {
			continue
		}
		introduction, _, _ := strings.Cut(text, "```sh\n")
		if words := len(strings.Fields(introduction)); words > limit {
			t.Errorf("%s has %d words before its first command, and may have %d", page, words, limit)
		}
	}
}
