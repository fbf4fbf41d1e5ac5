package leader_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

var givesUpData = regexp.MustCompile(`weedd (forget|promote|rm|collection delete)|--without|--accept-loss|--sweep|delete the files`)

func TestALeaderWhoseTermHasNotBegunShowsNothing(t *testing.T) {
	in(t, func(t *testing.T) {
		l := withFiles(t, 1, "a", "b")
		synced := make(chan struct{})
		defer close(synced)
		l.log.mu.Lock()
		l.log.before = func(catalog.Command) { <-synced }
		l.log.mu.Unlock()
		l.elect()
		led := l.current()
		for name, ask := range map[string]func() (any, error){
			"view":     func() (any, error) { return led.View() },
			"summary":  func() (any, error) { return led.Summary(cluster.ViewQuery{}) },
			"outline":  func() (any, error) { return led.Outline() },
			"findings": func() (any, error) { return led.Findings() },
			"nodes":    func() (any, error) { return led.Nodes() },
		} {
			if answer, err := ask(); !errors.Is(err, volume.ErrNotLeader) {
				t.Errorf("%s: %v, %.300s", name, err, fmt.Sprintf("%+v", answer))
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if out, err := led.Operate(ctx, cluster.Operation{Explain: new(volume.ID(1))}); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("explain: %v, %+v", err, out)
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(led.Collectors()...)
		if metrics, err := registry.Gather(); err != nil || len(metrics) > 0 {
			t.Errorf("%d metrics, %v", len(metrics), err)
		}
	})
}

func TestANewLeaderSaysThatItHasHeardNoServerYet(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t)
		if health := l.view().Health(); !strings.HasPrefix(health, "not known yet") {
			t.Errorf("without volume servers the cluster is called %q", health)
		}
	})
}

func TestNoVolumeIsJudgedBeforeItsServersAreHeard(t *testing.T) {
	in(t, func(t *testing.T) {
		l := withFiles(t, 1, "a", "b")
		for _, id := range []volume.NodeID{"a", "b"} {
			l.with(id, func(s *server) { s.frozen = true })
		}
		l.elect()
		check := func(when string) {
			for _, e := range l.cat().Volumes() {
				waits := fmt.Sprint(l.operate(cluster.Operation{Explain: &e.Volume}).Volumes[0].Waits)
				if givesUpData.MatchString(waits) || !strings.Contains(waits, "not known") {
					t.Errorf("%s, volume %d: %s", when, e.Volume, waits)
				}
			}
			if problems := fmt.Sprint(l.view().Problems); givesUpData.MatchString(problems) {
				t.Errorf("%s: %s", when, problems)
			}
		}
		check("while both are up")
		if health := l.view().Health(); !strings.HasPrefix(health, "not known yet") {
			t.Errorf("the cluster is called %q", health)
		}
		l.kill("a")
		l.sees("a is down", func([]cluster.ViewProblem) bool { return !l.view().Nodes[0].Alive })
		check("while one is down")
	})
}

// Any server may have a copy that no entry names.
func TestNoAdviceGivesUpDataWhileAServerIsUnheard(t *testing.T) {
	t.Parallel()
	for i, c := range slices.Concat(nodeCases, volumeCases, forkCases, shardCases, seaweedCases, s3Cases, s3LossCases, diskCases) {
		if c.long || testing.Short() && i%5 != 0 {
			continue
		}
		t.Run(c.is+" "+c.when, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l, _ := c.cause(t)
				l.sees("the problem appears", func(all []cluster.ViewProblem) bool {
					return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool {
						return p.Type == c.is && strings.Contains(p.What+"; "+p.First, c.says) && strings.HasPrefix(p.Command, c.command)
					})
				})
				l.gossip("starting", func(n *cluster.Node) { n.Ready = false })
				l.sees("the server is met", func([]cluster.ViewProblem) bool { return slices.ContainsFunc(l.view().Nodes, cluster.ViewNode.Unheard) })
				synctest.Wait()
				for _, p := range l.view().Problems {
					if givesUpData.MatchString(p.First + " " + p.Command) {
						t.Errorf("%+v", p)
					}
				}
			})
		})
	}
}
