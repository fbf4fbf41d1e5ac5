package daemon

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"weedd/cluster"
	"weedd/cluster/mastergrpc"
	"weedd/daemon/config"
	"weedd/volume/membudget"
	"weedd/volume/vnet"
	"weedd/volume/volumegrpc"
)

// SeaweedFS's programs ping after 60 s of silence, and accept answers of 1 GiB: the
// list of all volumes can be that long. A server with narrower limits drops their
// connections. Their longest request names 100,000 files to delete; allowing more would
// only cost memory.
const (
	grpcAnswer      = 1 << 30
	grpcRequest     = 32 << 20
	grpcStreams     = 1000
	grpcWindow      = 4 << 20
	grpcPingAllowed = 10 * time.Second
	grpcPingEvery   = time.Minute
	grpcPingTimeout = 20 * time.Second
	grpcGreeting    = 10 * time.Second // for the handshakes of TLS and HTTP/2
)

// grpcServer is the gRPC port of one role. nil means that the role has none.
type grpcServer struct {
	*grpc.Server
	listener net.Listener
	silent   newcomers
	calls    *grpcCalls
}

// listenGRPC opens the gRPC port of a role; nil if it has none. If the port was not
// configured explicitly and is taken, the node runs without it.
func (d *Daemon) listenGRPC(of cluster.Role, addr string, port config.GRPC) (*grpcServer, error) {
	if addr == "" {
		return nil, nil
	}
	role := of.String()
	l, err := d.listen(addr, "gRPC port of the "+role+" role")
	if err != nil && port.Auto() {
		d.log.Warn("no gRPC port: SeaweedFS's programs cannot use this node; free the port, or set another one in "+role+".grpc", "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	calls := newGRPCCalls(role, d.access, d.log)
	d.metrics.MustRegister(calls.collectors(role)...)
	return &grpcServer{listener: l, calls: calls, Server: newGRPC(calls, d.clients.of(of))}, nil
}

func newGRPC(calls *grpcCalls, clients *roleTrust) *grpc.Server {
	options := calls.options()
	if clients != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(clients.config())))
	}
	return grpc.NewServer(append(options,
		grpc.MaxRecvMsgSize(grpcRequest), grpc.MaxSendMsgSize(grpcAnswer), grpc.MaxConcurrentStreams(grpcStreams),
		grpc.InitialConnWindowSize(grpcWindow),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: grpcPingAllowed, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: grpcPingEvery, Timeout: grpcPingTimeout}),
		grpc.ConnectionTimeout(grpcGreeting),
		grpc.WaitForHandlers(true), // resources they use are closed afterwards
	)...)
}

// openGRPC opens the gRPC ports after all other ports, which take precedence, and
// announces them to the other nodes.
func (d *Daemon) openGRPC() (err error) {
	if d.master != nil {
		if d.master.grpc, err = d.listenGRPC(cluster.RoleMaster, d.cfg.MasterGRPCAddr(), d.cfg.Master.GRPC); err != nil {
			return err
		}
	}
	if d.volume != nil {
		if d.volume.grpc, err = d.listenGRPC(cluster.RoleVolume, d.cfg.VolumeGRPCAddr(), d.cfg.Volume.GRPC); err != nil {
			return err
		}
	}
	memory := membudget.NewCalls(d.opts.Memory)
	denied := &deniedDeleter{announce: func(host string) { d.mesh.SetSelf(func(n *cluster.Node) { n.Denied = host }) }}
	d.open.push(denied.Close)
	for _, s := range d.grpcServers() {
		s.calls.memory, s.calls.denied = memory, denied.note
	}
	d.mesh.SetSelf(func(n *cluster.Node) {
		if d.master != nil {
			n.MasterGRPC = d.master.grpc.port()
		}
		if d.volume != nil {
			n.VolumeGRPC = d.volume.grpc.port()
		}
	})
	return nil
}

// grpcServers returns the gRPC ports that are open.
func (d *Daemon) grpcServers() (s []*grpcServer) {
	if d.master != nil && d.master.grpc != nil {
		s = append(s, d.master.grpc)
	}
	if d.volume != nil && d.volume.grpc != nil {
		s = append(s, d.volume.grpc)
	}
	return s
}

// port returns the port really bound; 0 if there is none.
func (s *grpcServer) port() int {
	if s == nil {
		return 0
	}
	return portOf(s.listener)
}

// serve answers until the port is closed.
func (s *grpcServer) serve() error {
	if s == nil {
		return nil
	}
	return ignoreClosed(s.Serve(greetingListener{s.listener, &s.silent}))
}

// greetingListener knows the connections whose handshakes are not over. grpc.Server does
// not: even its Stop waits for them.
type greetingListener struct {
	net.Listener
	silent *newcomers
}

// Accept implements net.Listener.
func (l greetingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	vnet.SocketOf(c).SetUserTimeout(grpcPingTimeout) // grpc.Server does this only for a bare *net.TCPConn
	l.silent.add(c)
	return greetingConn{c, l.silent}, nil
}

type greetingConn struct {
	net.Conn
	silent *newcomers
}

// SetDeadline implements net.Conn. grpc.Server clears the deadline when the handshakes have
// succeeded or failed (handleRawConn).
func (c greetingConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		c.silent.remove(c.Conn)
	}
	return c.Conn.SetDeadline(t)
}

// Shutdown implements clientPort. Endless streams end at once.
func (s *grpcServer) Shutdown(ctx context.Context) error {
	s.calls.stop()
	s.silent.dismiss()
	done := make(chan struct{})
	go func() { defer close(done); s.GracefulStop() }()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close implements clientPort.
func (s *grpcServer) Close() error {
	if s != nil {
		s.calls.stop()
		s.silent.dismiss()
		s.Stop()
	}
	return nil
}

// startGRPC registers the role's gRPC service.
func (m *masterRole) startGRPC(d *Daemon) {
	if m.grpc == nil {
		return
	}
	mastergrpc.New(mastergrpc.Options{
		Master: m.master, Masters: m.masters, Clients: clients{m}, Ping: d.pingFor, Log: d.log, Version: d.opts.Version, Access: d.access,
		DefaultReplication: d.cfg.Master.DefaultReplication, VolumeLimit: int64(d.cfg.Master.VolumeSizeLimit),
	}).Register(m.grpc.calls.charging(m.grpc.Server))
}

// startGRPC registers the role's gRPC service.
func (v *volumeRole) startGRPC(d *Daemon) {
	if v.grpc == nil {
		return
	}
	service := volumegrpc.New(v.optionsGRPC(d))
	v.grpc.calls.refusing = service.NoteRefusal
	service.Register(v.grpc.calls.charging(v.grpc.Server))
}
