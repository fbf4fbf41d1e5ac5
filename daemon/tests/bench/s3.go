//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

const s3Small = 4 << 10

// s3Server is a product on some nodes. What it promises is not measured, but stated.
type s3Server struct {
	Name   string `json:"name"`
	Nodes  int    `json:"nodes"`
	Copies string `json:"copies"`
	Syncs  bool   `json:"syncs"`

	weedd   string // the binary, of a build of weedd
	command string // that runs a node, of a peer
}

// s3Work is one kind of request for objects.
type s3Work struct {
	name        string
	size        int
	connections []int
}

// s3Works has the reads first, so that no background work of writes is left for them.
var s3Works = []s3Work{
	{"GET 4K", s3Small, few}, {"HEAD 4K", s3Small, few}, {"PUT 4K", s3Small, few},
	{"GET 64M", 64 * mib, []int{3}}, {"PUT 64M", 64 * mib, []int{3}},
}

// quietLimit is how long a server may go on with background work before its next row begins.
const quietLimit = 3 * time.Second

// chooseS3 returns the servers that have a series which the options ask for.
func chooseS3(o options) (all []s3Server) {
	for _, nodes := range []int{1, 3} {
		ours := s3Server{Name: "weedd", Nodes: nodes, Copies: strconv.Itoa(min(nodes, 2)), Syncs: true, weedd: o.weedd}
		all = append(all, ours)
		if o.oldHasS3 {
			ours.Name, ours.weedd = "old", o.old
			all = append(all, ours)
		}
		for _, p := range o.s3Peers {
			if p.Nodes == nodes {
				all = append(all, p)
			}
		}
	}
	return slices.DeleteFunc(all, func(s s3Server) bool {
		return !slices.ContainsFunc(append(slices.Clone(s3Works), listWork, deleteWork), func(w s3Work) bool { return s.chosen(o, w) })
	})
}

func (s s3Server) chosen(o options, w s3Work) bool {
	return o.only.MatchString(s.series(w, nil).String())
}

func (s s3Server) series(w s3Work, at cluster) *series {
	return &series{
		work: &work{name: fmt.Sprintf("S3/%d %s", s.Nodes, w.name), want: http.StatusOK, size: w.size, connections: w.connections},
		doer: doer{name: s.Name, peer: s.weedd == "", syncs: s.Syncs}, at: at,
	}
}

func (s s3Server) start(ctx context.Context, dir string) (cluster, error) {
	if s.weedd != "" {
		return startMasters(ctx, s.weedd, dir, s.Nodes, true)
	}
	return s.startPeer(ctx, dir)
}

// measureS3 starts a server, and measures its rows one after another. What goes wrong is kept in the rows.
func (m *measured) measureS3(ctx context.Context, o options, s s3Server) {
	o.progress("starting S3/%d %s", s.Nodes, s.Name)
	c, failed := s.start(ctx, o.dir)
	defer c.kill()
	if failed != nil {
		o.progress("%v", failed)
		reason, _, _ := strings.Cut(failed.Error(), "\n")
		failed = errors.New("start: " + reason)
	}
	stored := map[int]int{} // objects to read, by their size
	for _, w := range s3Works {
		if !s.chosen(o, w) || ctx.Err() != nil {
			continue
		}
		one, err := s.series(w, c), failed
		if err == nil {
			one.lanes, err = c.objectLanes(ctx, o, w, stored)
		}
		turns := m.add(o, one)
		for _, t := range turns {
			t.fail(o, err)
		}
		runRounds(ctx, o, one.String(), turns)
	}
	if (s.chosen(o, listWork) || s.chosen(o, deleteWork)) && ctx.Err() == nil {
		m.measureKeys(ctx, o, s, c, failed)
	}
}

// objectLanes stores what a work reads, unless that is there, and waits until the server is quiet.
func (c cluster) objectLanes(ctx context.Context, o options, w s3Work, stored map[int]int) ([]*lane, error) {
	method, _, _ := strings.Cut(w.name, " ")
	body := content(w.size)
	if method == http.MethodPut {
		return []*lane{c.putLane(fmt.Sprint("write", w.size), body)}, c.awaitQuiet(ctx, quietLimit)
	}
	prefix, n := fmt.Sprint("read", w.size), max(2, min(o.files, 64*mib/w.size))
	if stored[w.size] != n {
		if _, err := c.storeObjects(ctx, o, prefix, body, n, 0); err != nil {
			return nil, fmt.Errorf("store objects to read: %w", err)
		}
		stored[w.size] = n
	}
	for _, p := range c {
		if err := p.awaitObject(ctx, appendKey(nil, prefix, int64(n-1)), body); err != nil {
			return nil, err
		}
	}
	return []*lane{c.readLane(method, prefix, n, w.size)}, c.awaitQuiet(ctx, quietLimit)
}

// awaitObject waits until a node has an object. Some servers pass names on in the background.
func (p *process) awaitObject(ctx context.Context, key, body []byte) error {
	return p.retryFor(ctx, settleLimit, func(ctx context.Context) error {
		got, err := p.callS3(ctx, http.MethodGet, "/"+string(key), nil)
		if err == nil && !bytes.Equal(got, body) {
			err = fmt.Errorf("%s: the bytes read differ from those stored", key)
		}
		return err
	})
}
