//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"
)

var clientsSize = flag.Int64("clients-size", 2048, "MiB of the file that each program of BenchmarkClients uploads")

// backupClient is a program with its defaults. Its commands run in a shell, in a directory with data/file. The shell has
// the store's address in URL, and the name of the bucket in BUCKET.
type backupClient struct{ name, prepare, upload, check string }

var backupClients = []backupClient{
	{
		name:   "aws s3 cp",
		upload: `aws s3 cp --only-show-errors data/file "s3://$BUCKET/aws"`,
		check:  `aws s3 ls "s3://$BUCKET/aws" | grep " $(stat -c %s data/file) "`,
	},
	{name: "restic backup", prepare: `restic init`, upload: `restic backup data`, check: `restic check`},
	{name: "rclone copy", upload: `rclone copy data "store:$BUCKET/rclone"`, check: `rclone check --size-only data "store:$BUCKET/rclone"`},
}

// BenchmarkClients lets backup programs upload a large file to weedd and to the other stores, on three hosts and on one host
// with four disks. Each round has new stores, since deleted objects would keep their space for a while.
func BenchmarkClients(b *testing.B) {
	requireOwnNetwork(b)
	must(b, sh(nil, "ip link set lo up"))
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM) // so that the data is removed
	defer stop()
	dir := scratchDir(b, *keptDir)
	must(b, writeCertificate(dir))
	must(b, writeRandomFile(filepath.Join(dir, "data", "file"), *clientsSize*mib))
	b.Run("three hosts", func(b *testing.B) {
		compareClients(ctx, b, dir, func(b *testing.B) []*store { return startStores(ctx, b) })
	})
	b.Run("one host", func(b *testing.B) {
		compareClients(ctx, b, dir, func(b *testing.B) []*store { return mountDisks(b, 4).startAll(ctx, b, diskPrograms(b)) })
	})
}

func writeRandomFile(path string, size int64) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.CopyN(f, rand.NewChaCha8([32]byte{}), size); err != nil {
		return err
	}
	return f.Sync()
}

// compareClients prints a row for each client that -rows selects. It counts in units of 4 MiB, as the other rows do.
func compareClients(ctx context.Context, b *testing.B, dir string, start func(*testing.B) []*store) {
	selected, err := regexp.Compile(*figuresRows)
	must(b, err)
	clients := slices.DeleteFunc(slices.Clone(backupClients), func(c backupClient) bool { return !selected.MatchString(c.name) })
	var stores []*store
	outcomes := map[string][][]outcome{} // by client, store and round
	for round := range *figuresRounds {
		passed := b.Run("round", func(b *testing.B) {
			stores = start(b)
			for _, c := range clients {
				if round == 0 {
					outcomes[c.name] = make([][]outcome, len(stores))
				}
				for turn := range stores {
					i := (round + turn) % len(stores)
					outcomes[c.name][i] = append(outcomes[c.name][i], c.measure(ctx, b, dir, stores[i]))
				}
			}
		})
		if !passed {
			return
		}
	}
	for _, c := range clients {
		printRow(fmt.Sprintf("%s of %d MiB, with costs for each 4 MiB", c.name, *clientsSize), s3Large, stores, outcomes[c.name])
	}
}

// measure gives a store one turn.
func (c backupClient) measure(ctx context.Context, b *testing.B, dir string, s *store) outcome {
	at := s.floating[0]
	run := func(script string) {
		cmd := exec.CommandContext(ctx, "sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, clientEnv(dir, at.url(at.S3))
		if out, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%s: %s: %v\n%s", s.name, script, err, out)
		}
	}
	run(c.prepare)
	defer run(c.check)
	return s.charge(ctx, b, func() outcome {
		began := time.Now()
		run(c.upload)
		count := float64(*clientsSize*mib) / s3Large
		return outcome{count: count, rate: count / time.Since(began).Seconds()}
	})
}

// clientEnv tells the programs only where the store is, and how to trust it and to sign.
func clientEnv(dir, url string) []string {
	certificate := filepath.Join(dir, certFile)
	return []string{
		"HOME=" + dir, "PATH=" + os.Getenv("E2E_S3_CLIENTS") + ":" + os.Getenv("PATH"), "BUCKET=" + s3Bucket, "SSL_CERT_FILE=" + certificate,
		"AWS_ACCESS_KEY_ID=" + s3Signer.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3Signer.Secret, "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ENDPOINT_URL=" + url, "AWS_EC2_METADATA_DISABLED=true", "REQUESTS_CA_BUNDLE=" + certificate,
		"RESTIC_REPOSITORY=s3:" + url + "/" + s3Bucket + "/restic", "RESTIC_PASSWORD=bench",
		"RCLONE_CONFIG_STORE_TYPE=s3", "RCLONE_CONFIG_STORE_PROVIDER=Minio", "RCLONE_CONFIG_STORE_ENV_AUTH=true", "RCLONE_CONFIG_STORE_ENDPOINT=" + url,
	}
}
