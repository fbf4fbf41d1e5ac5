package server_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/server"
	"weedd/volume/server/holders"
	"weedd/volume/store"
)

// A scrape of a node with very many volumes goes by the last report to the leader: the first benchmark
// asks all copies anew each time, the second does as a scrape does.
func BenchmarkScrape(b *testing.B) {
	const volumes = 10_000
	log := slog.New(slog.DiscardHandler)
	disk, err := store.Open(store.Options{FS: faultfs.New(1), Dirs: []store.Dir{{Path: "/data", Init: true}}, Sync: store.SyncOS, Log: log, Now: time.Now})
	if err != nil {
		b.Fatal(err)
	}
	defer disk.Close()
	for id := range volume.ID(volumes) {
		if _, err := disk.Create(id+1, spec000, volume.CopyID(id+1)); err != nil {
			b.Fatal(err)
		}
	}
	ids := []volume.NodeID{"a"}
	s := server.New(server.Options{Node: "a", Store: disk, Master: masterOf{newFakeMaster(ids), "a"}, Peers: &cluster{}, Logger: log, Now: time.Now, Elsewhere: new(holders.Elsewhere), ReportEvery: time.Second})
	defer s.Close()
	reg := prometheus.NewRegistry()
	reg.MustRegister(s.Collectors()...)
	for _, c := range []struct {
		name   string
		before func()
	}{{"report", func() { s.Copies() }}, {"scrape", func() {}}} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				c.before()
				if _, err := reg.Gather(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
