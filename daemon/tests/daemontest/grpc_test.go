package daemontest_test

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// A released configuration names no gRPC ports, and must start as before.
func TestATakenPortOfGRPCStopsNobodyWhoDidNotNameIt(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		port := config.Default().Volume.HTTP.Port + 10000
		taken, err := c.Host(c.Address(0)).Listen(net.JoinHostPort(c.Address(0), strconv.Itoa(port)), net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
		c.Expect("no gRPC port")
		n := c.Add(1)
		c.AwaitReady()
		if n.Self.VolumeGRPC != 0 || n.Self.MasterGRPC == 0 {
			t.Errorf("announced: %+v", n.Self)
		}
		if !strings.Contains(n.Log(), "volume.grpc") {
			t.Error("the log does not name the key")
		}
		n.Stop()
		n.Config.Volume.GRPC.Port = port
		if err := n.Open(); err == nil || !strings.Contains(err.Error(), "gRPC port of the volume role") {
			t.Errorf("with a port that is named and taken: %v", err)
		}
	})
}
