//go:build e2e

package main

import (
	"crypto/md5"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"weedd/daemon/s3/data/checksum"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vnet"
	"weedd/volume/needle"
)

// printFloor prints the processor time of each pass that an upload of 4 MiB needs, without any server around it.
func printFloor(b *testing.B) {
	body := content(s3Large)
	file, err := vfs.OS{}.OpenFile(filepath.Join(scratchDir(b, *keptDir), "floor"), vfs.Anew)
	must(b, err)
	defer file.Close()
	var end int64
	appendWith := func(write func([]byte, int64) (int, error)) func() error {
		return func() error {
			n, err := write(body, end)
			end += int64(n)
			return errors.Join(err, file.Sync())
		}
	}
	fmt.Printf("\nthe floor: processor time of one pass over 4 MiB\n")
	for _, pass := range []struct {
		name string
		run  func() error
	}{
		{"MD5 without lanes", func() error { md5.Sum(body); return nil }},
		{"CRC-64", func() error { _, err := checksum.CRC64NVME.New().Write(body); return err }},
		{"CRC-32C", func() error { needle.Checksum(body); return nil }},
		{"both ends of a socket", sendOverLoopback(b, body, false)},
		{"the same with TLS", sendOverLoopback(b, body, true)},
		{"a write and a sync", appendWith(file.WriteAt)},
		{"the same, direct", appendWith(file.WriteDirect)},
	} {
		const repeats = 32
		before := ownProcessorTime(b)
		for range repeats {
			must(b, pass.run())
		}
		fmt.Printf("  %-24s %5d µs\n", pass.name, ((ownProcessorTime(b) - before) / repeats).Microseconds())
	}
}

func ownProcessorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// sendOverLoopback returns a function that sends body over a connection, and receives it.
func sendOverLoopback(b *testing.B, body []byte, withTLS bool) func() error {
	listener, err := net.Listen("tcp", s3Host+":0")
	must(b, err)
	defer listener.Close()
	sender, err := net.Dial("tcp", listener.Addr().String())
	must(b, err)
	receiver, err := listener.Accept()
	must(b, err)
	b.Cleanup(func() { _, _ = sender.Close(), receiver.Close() })
	if withTLS {
		sender = vnet.NewTLSConn(tls.Client, sender, trusting)
		receiver = vnet.NewTLSConn(tls.Server, receiver, &tls.Config{Certificates: []tls.Certificate{serverCert}})
	}
	received := make([]byte, len(body))
	return func() error {
		sent := make(chan error, 1)
		go func() {
			_, err := sender.Write(body)
			sent <- err
		}()
		_, err := io.ReadFull(receiver, received)
		return errors.Join(err, <-sent)
	}
}
