//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// turn is a series with a number of connections. Each round drives it once.
type turn struct {
	*series
	connections int
	rate        float64 // requests a second; 0: as many as there can be
	runs        []result
}

// measure drives all series as hard as it can, those with small files first. It then
// drives these once more at half of the rates that they reached, over the largest number
// of connections that each has.
func measure(ctx context.Context, o options, all []*series, copies []copyTurns, s *servers) (*report, error) {
	// The copies come first, while this process is small: Linux counts its peak memory as that of a child.
	var copied []*turn
	for _, c := range copies {
		if err := c.measure(ctx, o); err != nil {
			return nil, err
		}
		copied = append(copied, c.all()...)
	}
	if err := prepare(ctx, o, all, s); err != nil {
		return nil, err
	}
	var small, half, large []*turn
	for _, one := range all {
		connections := one.connections
		if o.connections > 0 {
			connections = []int{o.connections}
		}
		for _, n := range connections {
			if t := (&turn{series: one, connections: n}); one.size == 0 {
				small = append(small, t)
			} else {
				large = append(large, t)
			}
		}
	}
	if err := drives(ctx, o, small); err != nil {
		return nil, err
	}
	for i, t := range small {
		if i+1 == len(small) || small[i+1].series != t.series { // its most connections
			half = append(half, &turn{series: t.series, connections: t.connections, rate: t.perSecond() / 2})
		}
	}
	if err := drives(ctx, o, half); err != nil {
		return nil, err
	}
	if err := drives(ctx, o, large); err != nil {
		return nil, err
	}
	return newReport(o, small, half, large, copied), nil
}

// prepare starts the servers, stores what is read and takes ids for what is written.
func prepare(ctx context.Context, o options, all []*series, s *servers) (err error) {
	bodies := map[int][]byte{}
	for _, one := range all {
		if one.at, err = s.get(ctx, one.server); err != nil {
			return err
		}
		size := one.size
		if size == 0 {
			size = o.size
		}
		if bodies[size] == nil {
			bodies[size] = content(size)
		}
		if one.lanes, err = one.work.lanes(ctx, one, bodies[size], o); err != nil {
			return fmt.Errorf("%s: %w", one, err)
		}
	}
	return nil
}

// drives does one warm-up and the rounds of all turns.
func drives(ctx context.Context, o options, turns []*turn) error {
	for round := range o.rounds + 1 {
		d := o.duration
		if round == 0 {
			d = min(d, 300*time.Millisecond) // to warm up; not counted
		}
		for _, t := range turns {
			if err := settle(o.dir); err != nil {
				return err
			}
			res, err := t.drive(ctx, d)
			if err != nil {
				return fmt.Errorf("%s at %d: %w", t, t.connections, err)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if round > 0 {
				t.runs = append(t.runs, res)
			}
		}
	}
	return nil
}

// settle waits until everything is on disk that a server left in the page cache, so that
// the next server does not pay for it.
func settle(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(d.Fd())), d.Close())
}

// drive is drive for a turn, and measures the processor time of its servers.
func (t *turn) drive(ctx context.Context, d time.Duration) (result, error) {
	before, err := t.at.cpu()
	if err != nil {
		return result{}, err
	}
	res, err := drive(ctx, t.lanes, t.connections, t.want, d, t.rate)
	if err != nil {
		return result{}, err
	}
	after, err := t.at.cpu()
	res.cpu = (after - before) / time.Duration(max(res.latency.TotalCount(), 1))
	return res, err
}
