package daemontest_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// accidentHost is a store with a trash. Its bucket photos has had the objects of good since goodTime.
type accidentHost struct {
	*s3BackupHost
	master   string
	good     string
	goodTime string
}

func newAccidentHost(t *testing.T, versioning metadata.Versioning) *accidentHost {
	h := &accidentHost{s3BackupHost: newS3BackupHost(t, 1, func(_ int, c *config.Config) { c.S3.TrashForSet = true })}
	h.master = " --master " + h.node().Self.MasterHTTP
	if versioning != metadata.Unversioned {
		h.update("photos", metadata.UpdateBucket{Versioning: &versioning})
	}
	h.s3("PUT", "/photos/cat.jpg", "a kitten")
	h.s3("PUT", "/photos/cat.jpg", "a cat", "X-Amz-Meta-Name", "Tom", "X-Amz-Tagging", "kind=pet", "Content-Type", "image/jpeg")
	h.s3("PUT", "/photos/empty", "")
	h.putInParts("/photos/2026/film.mp4", "a film")
	h.good, h.goodTime = h.objects(), time.Now().Format(time.RFC3339)
	time.Sleep(time.Minute)
	return h
}

// objects describes what a client gets of each current object.
func (h *accidentHost) objects() (all string) {
	for line := range strings.Lines(h.folder("")) {
		target := "/photos/" + strings.Fields(line)[0]
		header, body := h.s3("GET", target, "")
		_, tags := h.s3("GET", target+"?tagging", "")
		all += fmt.Sprintln(line, body, header.Get("Content-Type"), header.Get("X-Amz-Meta-Name"), tags)
	}
	return all
}

func (h *accidentHost) wantObjects(want string) {
	h.t.Helper()
	if got := h.objects(); got != want {
		h.t.Fatalf("the bucket has\n%s\nwant\n%s", got, want)
	}
}

func (h *accidentHost) deleteAllVersions() {
	for _, o := range h.versions("photos", "") {
		h.s3("DELETE", versionPath("photos", o), "")
	}
}

func (h *accidentHost) overwriteAll() {
	for _, o := range h.versions("photos", "") {
		h.s3("PUT", "/photos/"+o.Key, "ransom")
	}
}

func (h *accidentHost) expireAll() {
	h.update("photos", metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "wrong", ExpireDays: 1}}})
	h.skipStoreTime(49 * time.Hour)
	h.c.Await("the rule has deleted all", func() error {
		if left := h.folder(""); left != "" {
			return fmt.Errorf("the bucket has %s", left)
		}
		return nil
	})
}

func (h *accidentHost) rewindLine() string {
	return "s3 rewind s3://photos --at " + h.goodTime + h.master
}

func TestAnAccidentIsUndoneFromTheTrash(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		versioning metadata.Versioning
		accident   func(*accidentHost)
	}{
		"a sync from an empty directory": {metadata.Unversioned, (*accidentHost).deleteAllVersions},
		"overwrites":                     {metadata.Unversioned, (*accidentHost).overwriteAll},
		"overwrites while suspended":     {metadata.VersioningSuspended, (*accidentHost).overwriteAll},
		"deleted versions":               {metadata.VersioningEnabled, (*accidentHost).deleteAllVersions},
		"a wrong rule":                   {metadata.Unversioned, (*accidentHost).expireAll},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newAccidentHost(t, c.versioning)
				c.accident(h)
				bad := h.objects()
				time.Sleep(time.Minute) // garbage would be gone

				apply := lastRewind(t, h.run(0, h.rewindLine(), "from the trash, without a copy: 11 B", "would change 3 keys, and copy 0 B"))
				h.wantObjects(bad)
				undo := lastRewind(t, h.run(0, apply, "changed 3 keys"))
				h.wantObjects(h.good)
				h.run(0, apply, "nothing to change")
				time.Sleep(time.Minute)
				h.wantObjects(h.good)

				redo := lastRewind(t, h.run(0, undo, "changed 3 keys"))
				h.wantObjects(bad)
				h.run(0, redo, "changed 3 keys")
				h.wantObjects(h.good)
			})
		})
	}
}

func TestARewindWarnsOfAPublicBucket(t *testing.T) {
	t.Parallel()
	const open = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}`
	for by, c := range map[string]struct {
		opening, closing metadata.UpdateBucket
		advice           string
	}{
		"policy": {metadata.UpdateBucket{Policy: new(open)}, metadata.UpdateBucket{Policy: new("")}, "aws s3api delete-bucket-policy --bucket photos"},
		"acl":    {metadata.UpdateBucket{ACL: new(rights.PublicReadWrite)}, metadata.UpdateBucket{ACL: new(rights.Private)}, "weedd s3 bucket set photos --acl private"},
	} {
		t.Run(by, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h, warning := newAccidentHost(t, metadata.Unversioned), "WARNING: the bucket is PUBLIC by its "+by
				h.update("photos", c.opening)
				h.deleteAllVersions()
				apply := lastRewind(t, h.run(0, h.rewindLine(), warning, c.advice))
				h.run(0, apply, "changed 3 keys", warning, c.advice)

				h.update("photos", c.closing)
				h.deleteAllVersions()
				if said := h.run(0, h.rewindLine(), "would change 3 keys"); strings.Contains(said, "PUBLIC") {
					t.Errorf("the bucket is closed, but the preview says:\n%s", said)
				}
			})
		})
	}
}

var printedBucketAdd = regexp.MustCompile(`(?m)^  weedd (s3 bucket add .*)$`)

func TestADeletedBucketIsRewoundButNotByWhoeverTakesItsName(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.Unversioned)
		h.deleteAllVersions()
		h.s3("DELETE", "/photos", "")
		h.run(0, "s3 trash"+h.master, "stay for 7d", "photos", "the bucket was deleted")
		h.run(1, "s3 rewind s3://never --at 1h"+h.master, "the trash has nothing of it")

		stranger := h.c.AddS3Key("stranger")
		ask := func(method, target string, want int) {
			if status, body, err := h.node().S3(stranger, method, target, nil); status != want || strings.Contains(string(body), "cat.jpg") {
				t.Errorf("%s %s: %d %s %v", method, target, status, body, err)
			}
		}
		beforeTheStranger := lastRewind(t, h.run(0, h.rewindLine()))
		time.Sleep(time.Second)
		ask("PUT", "/photos", http.StatusOK)
		h.run(1, beforeTheStranger, "check who would get", "belongs to key stranger")
		ask("GET", "/photos?weedd-rewind&at="+h.goodTime, http.StatusConflict)
		h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
		ask("POST", "/photos?weedd-rewind&at="+h.goodTime, http.StatusOK)
		ask("GET", "/photos?versions", http.StatusOK)
		h.run(1, h.rewindLine()+" --apply", "check who would get", "from a deleted bucket of the same name; the present one belongs to key stranger, and is not public")
		ask("DELETE", "/photos", http.StatusNoContent)

		said := h.run(1, h.rewindLine()+" --apply", "must be created first", "its settings do not come back")
		h.run(0, printedBucketAdd.FindStringSubmatch(said)[1])
		h.run(0, lastRewind(t, said), "changed 3 keys")
		h.wantObjects(h.good)
	})
}

func TestNoOwnerIsSuggestedForTheTrashOfSeveral(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.Unversioned)
		h.deleteAllVersions()
		h.s3("DELETE", "/photos", "")
		thief := h.c.AddS3Key("thief")
		for range 2 {
			time.Sleep(time.Second)
			for _, request := range []string{"PUT /photos", "PUT /photos/bait", "DELETE /photos/bait", "DELETE /photos"} {
				method, target, _ := strings.Cut(request, " ")
				if status, body, err := h.node().S3(thief, method, target, nil); err != nil || status >= 300 {
					t.Fatalf("%s: %d %s %v", request, status, body, err)
				}
			}
			if said := h.run(0, h.rewindLine(), "s3 bucket add photos"); strings.Contains(said, "--owner") {
				t.Fatal(said)
			}
		}
	})
}

func TestADeletedBucketGoesToAnotherOwnerOnceAPreviewHasNamedIt(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.Unversioned)
		h.deleteAllVersions()
		h.s3("DELETE", "/photos", "")
		first := lastRewind(t, h.run(0, h.rewindLine()))
		h.c.AddS3Key("heir")
		time.Sleep(time.Second)
		h.run(0, "s3 bucket add photos --owner heir"+h.master)
		second := lastRewind(t, h.run(1, first, "belongs to key heir"))
		h.run(0, second, "changed 3 keys")
	})
}

func TestTheTrashIsShownEmptiedAndTurnedOff(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.Unversioned)
		h.deleteAllVersions()
		h.run(0, "s3 trash s3://photos --limit 1"+h.master, "2026/film.mp4\nand 3 more", "has 4 objects (19 B) in the trash")
		h.run(0, "s3 trash s3://photos/2026"+h.master, "a prefix must end with a slash")
		h.run(2, "s3 trash --empty"+h.master, "needs a bucket")
		h.run(2, "s3 trash s3://photos/cat.jpg --empty"+h.master, "--yes")
		h.run(0, "s3 trash s3://photos/cat.jpg --empty --yes"+h.master, "erased 2 objects (13 B)")

		h.run(0, "s3 bucket set photos --trash=false"+h.master)
		h.s3("PUT", "/photos/cached", "cached")
		h.s3("DELETE", "/photos/cached", "")
		h.run(0, "s3 trash"+h.master, "its trash is off")
		h.run(0, "s3 bucket set photos --trash"+h.master)
		h.run(0, h.rewindLine()+" --apply", "this may be incomplete", "changed 2 keys")
		if got := h.objects(); strings.Contains(got, "cat") || !strings.Contains(got, "a film") {
			t.Errorf("the bucket has\n%s", got)
		}
	})
}

// Delete markers put nothing into the trash, but a lifecycle rule may take what they hide.
func TestTheWarningOfALossInABucketWithVersionsEndsByItsAdvice(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.VersioningEnabled)
		for i := range 100 {
			h.s3("PUT", fmt.Sprint("/photos/", i), "one of many")
		}
		good := h.folder("")
		h.skipStoreTime(8 * 24 * time.Hour)
		for line := range strings.Lines(good) {
			h.s3("DELETE", "/photos/"+strings.Fields(line)[0], "")
		}
		preview := strings.TrimPrefix(h.c.AwaitProblemOfType("mass-deletion").Command, "weedd ")
		time.Sleep(10 * time.Second)
		tooLate := time.Now().Add(8*24*time.Hour - 5*time.Second).Format(time.RFC3339)
		h.run(0, "s3 rewind s3://photos --apply --at "+tooLate+h.master, "nothing to change")
		h.run(0, "s3 rewind s3://photos --apply --at 2029-01-01"+h.master, "nothing to change") // before the objects were there
		h.run(0, "s3 rewind s3://photos/2026/ --apply --at "+h.goodTime+h.master, "changed 1 key")
		time.Sleep(10 * time.Second)
		h.c.AwaitProblemOfType("mass-deletion") // most is still gone
		h.run(0, lastRewind(t, h.run(0, preview+h.master)), "changed 102 keys")
		h.wantFolder("", good)
		time.Sleep(2 * time.Minute)
		wantNoProblem(t, h.c, "mass-deletion")
	})
}

func TestARewindThatIsQuickerThanTheWarningPreventsIt(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.Unversioned)
		for i := range 100 {
			h.s3("PUT", fmt.Sprint("/photos/", i), "one of many")
		}
		h.skipStoreTime(8 * 24 * time.Hour)
		good := time.Now().Add(8*24*time.Hour - time.Hour).Format(time.RFC3339)
		h.deleteAllVersions()
		h.run(0, "s3 rewind s3://photos --apply --at "+good+h.master, "changed 103 keys")
		h.s3("DELETE", "/photos/cat.jpg", "")
		h.run(0, "s3 trash"+h.master, "after a large loss")
		for range 18 {
			wantNoProblem(t, h.c, "mass-deletion")
			time.Sleep(10 * time.Second)
		}
	})
}

func TestARewindThatBringsLittleBackLeavesTheWarning(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*accidentHost) (says string){
		"the job runs again after the preview": func(h *accidentHost) string {
			h.overwriteAll()
			return "the trash keeps its part"
		},
		"the trash has given way": func(h *accidentHost) string {
			release := metadata.ChangeTrash{Release: &metadata.ReleaseTrash{Of: metadata.AnyTrash, Bytes: 1 << 30}}
			h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, ChangeTrash: &release})
			return "restore the rest from a backup"
		},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newAccidentHost(t, metadata.Unversioned)
				for i := range 100 {
					h.s3("PUT", fmt.Sprint("/photos/", i), "one of many")
				}
				h.skipStoreTime(8 * 24 * time.Hour)
				h.overwriteAll()
				preview := strings.TrimPrefix(h.c.AwaitProblemOfType("mass-deletion").Command, "weedd ")
				apply := lastRewind(t, h.run(0, preview+h.master))
				time.Sleep(time.Second)
				says := spoil(h)
				h.run(0, apply, "nothing to change")
				time.Sleep(2 * time.Minute)
				if p := h.c.AwaitProblemOfType("mass-deletion"); !strings.Contains(p.What, says) {
					t.Errorf("the status says: %s", p.What)
				}
			})
		})
	}
}

func TestTheUndoOfARewindKeepsWhatWasWrittenSince(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newAccidentHost(t, metadata.Unversioned)
		h.overwriteAll()
		time.Sleep(time.Minute)
		undo := lastRewind(t, h.run(0, h.rewindLine()+" --apply", "changed 3 keys"))
		time.Sleep(time.Second)
		h.s3("PUT", "/photos/cat.jpg", "a new cat")
		h.run(0, undo, "changed 2 keys")
		h.wantObject("/photos/cat.jpg", "a new cat")
		h.wantObject("/photos/empty", "ransom")
	})
}
