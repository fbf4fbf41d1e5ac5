package mastergrpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/cluster/masterpb"
	"weedd/volume"
)

// GetMasterConfiguration returns the settings that clients need at their start. Every master
// answers, whether there is a leader or not. The response has no default replication: filers would
// request it for every file, although a collection may have another.
func (s *Service) GetMasterConfiguration(context.Context, *masterpb.GetMasterConfigurationRequest) (*masterpb.GetMasterConfigurationResponse, error) {
	return &masterpb.GetMasterConfigurationResponse{
		Leader:            s.leader(),
		VolumeSizeLimitMB: uint32(s.opts.VolumeLimit >> 20),

		MaintenanceSleepMinutes: 17, // pause between runs of maintenance scripts, of which there are none; SeaweedFS's value
	}, nil
}

// leader returns the leading master as clients write it, host:http.grpc; "" while no leader is
// known.
func (s *Service) leader() string {
	for _, m := range s.opts.Masters() {
		if m.Leader {
			return address(m)
		}
	}
	return ""
}

// address returns the address of a master as clients write it; "" if its public port is not known.
// A port that is not a number would crash some clients.
func address(m cluster.ViewMaster) string {
	switch {
	case m.ID == "":
		return "" // only the address for other masters is known
	case m.GRPC == 0:
		return m.Address
	}
	return fmt.Sprintf("%s.%d", m.Address, m.GRPC)
}

// grpcAddress returns the gRPC address of the server with that public HTTP address. If the port is
// not known, it is the one where clients look by default.
func grpcAddress(http string, port int) string {
	host, text, err := net.SplitHostPort(http)
	if err != nil {
		return ""
	}
	if n, err := strconv.Atoi(text); err == nil && port == 0 {
		port = n + 10000
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// RaftListClusterServers lists the masters whose public ports are known.
func (s *Service) RaftListClusterServers(context.Context, *masterpb.RaftListClusterServersRequest) (*masterpb.RaftListClusterServersResponse, error) {
	out := &masterpb.RaftListClusterServersResponse{}
	for _, m := range s.opts.Masters() {
		if m.ID == "" || m.Address == "" {
			continue
		}
		suffrage := "Nonvoter"
		if m.Voter {
			suffrage = "Voter"
		}
		out.ClusterServers = append(out.ClusterServers, &masterpb.RaftListClusterServersResponse_ClusterServers{
			Id: m.Address, Address: grpcAddress(m.Address, m.GRPC), Suffrage: suffrage, IsLeader: m.Leader})
	}
	return out, nil
}

// Ping returns the time, and that of another node of the cluster if the request names one.
func (s *Service) Ping(ctx context.Context, q *masterpb.PingRequest) (*masterpb.PingResponse, error) {
	out := &masterpb.PingResponse{StartTimeNs: time.Now().UnixNano()}
	if q.Target != "" {
		now, err := s.opts.Ping(ctx, q.TargetType, q.Target)
		if errors.Is(err, volume.ErrNotFound) {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
		if err != nil {
			s.opts.Log.Debug("ping failed", "peer", q.Target, "err", err)
			return nil, status.Errorf(codes.Unknown, "%s %s does not answer", q.TargetType, q.Target)
		}
		out.RemoteTimeNs = now
	}
	out.StopTimeNs = time.Now().UnixNano()
	return out, nil
}
