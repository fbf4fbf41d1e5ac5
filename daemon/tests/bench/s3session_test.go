//go:build e2e

package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

const (
	sessionRounds   = 15
	sessionRequests = 2000 // of each signer in a round
	sessionWorkers  = 16
)

// narrowing is a policy as a catalog for Iceberg hands one out.
const narrowing = `{"Statement": [
	{"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], "Resource": "arn:aws:s3:::bucket/table/*"},
	{"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket", "Condition": {"StringLike": {"s3:prefix": "table/*"}}}]}`

// BenchmarkSessions compares the rate of small requests with a session to that with its key, in turns. Each
// request is signed once and then repeated, so that the node's share of the work is as large as it can be.
func BenchmarkSessions(b *testing.B) {
	n := newBenchNode(b, scratchDir(b, b.TempDir()), s3StoreAt("127.0.24.9"), nil)
	n.createBucket()
	names, signers := []string{"key", "session", "session with a policy"}, []signature.Signer{s3Signer, n.assumeRole(""), n.assumeRole(narrowing)}
	for _, method := range []string{http.MethodPut, http.MethodGet} {
		rates, cpu := make([][]float64, len(signers)), make([]time.Duration, len(signers))
		for round := range sessionRounds {
			for turn := range signers {
				i := (round + turn) % len(signers)
				before, began := n.cpu(), time.Now()
				n.repeat(n.signed(b.Context(), signers[i], method, "/"+s3Bucket+"/table/object", nil))
				rates[i] = append(rates[i], sessionRequests/time.Since(began).Seconds())
				cpu[i] += n.cpu() - before
			}
		}
		for i, name := range names {
			var ratios []float64
			for round, rate := range rates[i] {
				ratios = append(ratios, rate/rates[0][round])
			}
			slices.Sort(ratios)
			fmt.Printf("%s of 1 KiB, %s: median ratio of rates %.2f; %v of the node's processor each, ratio %.2f\n",
				method, name, ratios[sessionRounds/2], cpu[i]/(sessionRounds*sessionRequests), float64(cpu[0])/float64(cpu[i]))
		}
	}
}

func (n *benchNode) repeat(signed *http.Request) {
	body := make([]byte, 1<<10)
	n.send(sessionWorkers, sessionRequests, func(int) error {
		r := *signed
		if r.Method == http.MethodPut {
			r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		}
		_, err := testkit.Fetch(benchClient, &r)
		return err
	})
}

func (n *benchNode) assumeRole(policy string) signature.Signer {
	session, err := credentials.NewSTSAssumeRole("http://"+n.S3, credentials.STSAssumeRoleOptions{AccessKey: s3Signer.AccessKey, SecretKey: s3Signer.Secret, Policy: policy})
	must(n.b, err)
	value, err := session.GetWithContext(&credentials.CredContext{Client: benchClient})
	must(n.b, err)
	return signature.Signer{AccessKey: value.AccessKeyID, Secret: value.SecretAccessKey, Token: value.SessionToken}
}
