package mastergrpc

import (
	"context"
	"math/rand/v2"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/cluster/masterpb"
)

// LeaseAdminToken gives a lock to one client for 10 s; the client may renew it.
func (s *Service) LeaseAdminToken(ctx context.Context, q *masterpb.LeaseAdminTokenRequest) (*masterpb.LeaseAdminTokenResponse, error) {
	l := cluster.Lease{Lock: q.LockName, Had: cluster.LockProof{Token: q.PreviousToken, Since: q.PreviousLockTime},
		Wanted: cluster.LockHolder{Client: q.ClientName, Message: q.Message}}
	l.Wanted.Token = rand.Int64() | 1
	got, err := s.opts.Master.Memo(ctx, cluster.MemoryRequest{Lease: &l})
	if err != nil {
		return nil, s.statusError("LeaseAdminToken", err)
	}
	if h := got.Holder; h == nil || h.Token != l.Wanted.Token {
		if h == nil {
			h = &cluster.LockHolder{}
		}
		return nil, status.Errorf(codes.Unknown, "already locked by %s: %s", h.Client, h.Message)
	}
	return &masterpb.LeaseAdminTokenResponse{Token: got.Holder.Token, LockTsNs: got.Holder.Since}, nil
}

// ReleaseAdminToken releases a lock. If the client does not have it, nothing happens.
func (s *Service) ReleaseAdminToken(ctx context.Context, q *masterpb.ReleaseAdminTokenRequest) (*masterpb.ReleaseAdminTokenResponse, error) {
	l := cluster.Lease{Lock: q.LockName, Had: cluster.LockProof{Token: q.PreviousToken, Since: q.PreviousLockTime}}
	if _, err := s.opts.Master.Memo(ctx, cluster.MemoryRequest{Release: &l}); err != nil {
		return nil, s.statusError("ReleaseAdminToken", err)
	}
	return &masterpb.ReleaseAdminTokenResponse{}, nil
}

// GetAdminLockStatus reports who holds a lock.
func (s *Service) GetAdminLockStatus(ctx context.Context, q *masterpb.GetAdminLockStatusRequest) (*masterpb.GetAdminLockStatusResponse, error) {
	got, err := s.opts.Master.Memo(ctx, cluster.MemoryRequest{Lock: &q.LockName})
	if err != nil {
		return nil, s.statusError("GetAdminLockStatus", err)
	}
	if got.Holder == nil {
		return &masterpb.GetAdminLockStatusResponse{}, nil
	}
	return &masterpb.GetAdminLockStatusResponse{IsLocked: true, ClientName: got.Holder.Client, Message: got.Holder.Message}, nil
}
