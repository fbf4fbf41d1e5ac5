package cli

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"

	"weedd/cluster"
	"weedd/daemon/config"
)

// nameOfKey returns the names by which a user sets a key: in the file or by a variable.
func nameOfKey(key string) string {
	return key + " or WEEDD_" + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
}

// port is a port that a node needs.
type port struct{ key, addr string }

// portsInUse lists the node's ports that other processes use.
func portsInUse(cfg config.Config) (taken []port) {
	var ports []port
	if cfg.Has(cluster.RoleMaster) {
		ports = append(ports, port{"master.http", cfg.MasterAddr()}, port{"s3.http", cfg.S3Addr()}, port{"s3.website", cfg.WebsiteAddr()}, port{"s3.console", cfg.ConsoleAddr()})
		if !cfg.Master.GRPC.Auto() { // if an automatic port is taken, the node runs without it
			ports = append(ports, port{"master.grpc", cfg.MasterGRPCAddr()})
		}
	}
	if cfg.Has(cluster.RoleVolume) {
		ports = append(ports, port{"volume.http", cfg.VolumeAddr()}, port{"volume.public", cfg.PublicAddr()})
		if !cfg.Volume.GRPC.Auto() {
			ports = append(ports, port{"volume.grpc", cfg.VolumeGRPCAddr()})
		}
	}
	if !cfg.HasDisks() {
		ports = append(ports, port{"internal.port", cfg.InternalAddr()}, port{"gossip.port", cfg.GossipAddr()})
	}
	for _, p := range ports {
		if p.addr != "" && isPortInUse(p.addr, p.key == "gossip.port") {
			taken = append(taken, p)
		}
	}
	return taken
}

// checkPortsFree returns an error that lists the node's ports used by other processes, each
// with the key or flag that sets it; nil if all are free.
func checkPortsFree(cfg config.Config, name func(key string) string) error {
	var busy strings.Builder
	for _, p := range portsInUse(cfg) {
		fmt.Fprintf(&busy, "\n  %s: %s", name(p.key), p.addr)
	}
	if busy.Len() == 0 {
		return nil
	}
	return fmt.Errorf("ports that this node needs are in use; choose other ports, or stop the processes that use them (ss -lntup lists them):%s", busy.String())
}

// isPortInUse reports whether another process listens at addr by TCP, or with packets also by UDP.
// It finds out by binding the port for a moment.
func isPortInUse(addr string, packets bool) bool {
	l, err := net.Listen("tcp", addr)
	if err == nil {
		l.Close()
	}
	if err == nil && packets {
		var p net.PacketConn
		p, err = net.ListenPacket("udp", addr)
		if err == nil {
			p.Close()
		}
	}
	return errors.Is(err, syscall.EADDRINUSE)
}
