package daemontest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster/masterpb"
	"weedd/daemon/tests/daemontest"
)

func masterClient(n *daemontest.Node) masterpb.SeaweedClient {
	return masterpb.NewSeaweedClient(n.MasterGRPC())
}

// A filer retries only some failed calls, and waits for 10 s. So Assign at a surviving
// master must succeed although the leader dies, even if a volume must first be created.
func TestAssignWhileTheLeaderDies(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		leader := c.Leader()
		at := c.Nodes[0]
		if at == leader {
			at = c.Nodes[1]
		}
		client := masterClient(at)
		for _, target := range c.Nodes {
			for kind, address := range map[string]string{"master": fmt.Sprintf("%s.%d", target.Self.MasterHTTP, target.Self.MasterGRPC), "volumeServer": target.Self.VolumeHTTP} {
				if p, err := client.Ping(t.Context(), &masterpb.PingRequest{Target: address, TargetType: kind}); status.Code(err) == codes.InvalidArgument || err == nil && p.RemoteTimeNs < p.StartTimeNs {
					t.Errorf("ping of %s %s: %v, %v", kind, address, p, err)
				}
			}
		}
		if _, err := client.Ping(t.Context(), &masterpb.PingRequest{Target: at.Self.VolumeHTTP, TargetType: "master"}); status.Code(err) != codes.InvalidArgument {
			t.Errorf("ping of one that is none of the masters: %v", err)
		}

		assigned := make(chan int)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for worker := range 4 {
			go func() {
				n := 0
				for ; ctx.Err() == nil; n++ {
					q := &masterpb.AssignRequest{Count: 1, Replication: "001", Collection: "known"}
					if n%20 == 0 {
						q.Collection = fmt.Sprintf("new-%d-%d", worker, n/200)
					}
					once, cancel := context.WithTimeout(context.Background(), 10*time.Second)
					a, err := client.Assign(once, q)
					cancel()
					if err != nil || a.Location == nil {
						t.Errorf("%v, %v", a, err)
						break
					}
				}
				assigned <- n
			}()
		}
		leader.Kill()
		c.Await("another master leads", func() error {
			cfg, err := client.GetMasterConfiguration(t.Context(), &masterpb.GetMasterConfigurationRequest{})
			if was := fmt.Sprintf("%s.%d", leader.Self.MasterHTTP, leader.Self.MasterGRPC); err != nil || cfg.Leader == "" || cfg.Leader == was {
				return fmt.Errorf("%v, %v", cfg, err)
			}
			return nil
		})
		if _, err := client.Assign(t.Context(), &masterpb.AssignRequest{Collection: "later"}); err != nil {
			t.Errorf("at the new leader: %v", err)
		}
		stop()
		for range 4 {
			if n := <-assigned; n == 0 {
				t.Error("one got nothing")
			}
		}
	})
}
