package config

import (
	"testing"
	"time"
)

func TestTheScrubsPeriodGrowsWithTheDiskUnlessItIsSet(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	usual := Default().Volume
	set := usual
	set.ScrubSet = true
	for size, want := range map[uint64]time.Duration{0: 7 * day, 4e12: 7 * day, 10e12: 14 * day, 20e12: 28 * day, 100e12: 30 * day} {
		if got, ofSet := usual.ScrubPeriod(size), set.ScrubPeriod(size); got != want || ofSet != 7*day {
			t.Errorf("%d bytes: %v, want %v; with the key %v", size, got, want, ofSet)
		}
	}
}

func TestWhichKeysLetAHostSurviveTwoDisks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		disks  int
		master Master
		want   bool
	}{
		"six disks":          {6, Master{DefaultReplication: 1}, true},
		"five":               {5, Master{}, false},
		"two copies":         {8, Master{ReplicationSet: true, DefaultReplication: 1}, false},
		"three copies":       {8, Master{ReplicationSet: true, DefaultReplication: 2}, true},
		"one parity":         {8, Master{CodeShardsSet: true, CodeShards: Shards{Data: 4, Parity: 1}}, false},
		"10+2 on twelve":     {12, Master{CodeShardsSet: true, CodeShards: Shards{Data: 10, Parity: 2}}, true},
		"10+2 on eleven":     {11, Master{CodeShardsSet: true, CodeShards: Shards{Data: 10, Parity: 2}}, false},
		"10+4 on seven":      {7, Master{CodeShardsSet: true, CodeShards: Shards{Data: 10, Parity: 4}}, true},
		"the masters choose": {6, Master{CodeShardsSet: true}, true},
	} {
		if err := (Config{Master: c.master}).CheckSurvivesTwo(c.disks); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
