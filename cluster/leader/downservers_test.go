package leader_test

import (
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func (l *lab) seesAdvice(is, begins string, want bool) {
	l.t.Helper()
	l.sees("the advice for "+is, func(all []cluster.ViewProblem) bool {
		return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool {
			return p.Type == is && p.Command != "" && strings.HasPrefix(p.First, begins) == want
		})
	})
}

func TestNoAdviceGivesUpDataBeforeAServerThatIsOnlyDown(t *testing.T) {
	t.Parallel()
	causes := map[string]func(*testing.T) (*lab, func()){
		"objects-lost":  withS3(func(s *cluster.ViewS3) { s.Contents.Lost = &cluster.S3Loss{Blobs: 2, Bytes: 100} }),
		"sweep-stopped": withS3(func(s *cluster.ViewS3) { s.Contents.Orphans = 1301 }),
		"sweep-spares":  withS3(func(s *cluster.ViewS3) { s.Contents.Recovered = true }),
		"s3-left-over":  withS3(func(s *cluster.ViewS3) { s.Leftovers = []string{"weedd-s3-1111111111111111"} }),
		"files-lost":    func(t *testing.T) (*lab, func()) { return losing(t, "1,01637037d6"), nil },
	}
	for is, cause := range causes {
		t.Run(is, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l, _ := cause(t)
				l.start("z")
				l.seesAdvice(is, "start volume server", false)
				l.kill("z")
				l.seesAdvice(is, "start volume server z:8080, unless it is permanently lost", true)
				l.drain("z", "")
				l.seesAdvice(is, "start volume server", false)
			})
		})
	}
}

func TestAVolumeIsNotForgottenBeforeItsCopyThatIsBehindAndDown(t *testing.T) {
	in(t, func(t *testing.T) {
		l := withFiles(t, 1, "a", "b")
		l.kill("b")
		l.sees("a is alone in sync", func([]cluster.ViewProblem) bool {
			return slices.ContainsFunc(l.cat().Volumes(), func(e *volume.Entry) bool { return volume.HasNode(e.Joining, "b") })
		})
		l.kill("a")
		l.drain("a", "")
		l.seesAdvice("volume-unreadable", "start volume server b:8080, unless it is permanently lost: its copy is behind", true)
	})
}
