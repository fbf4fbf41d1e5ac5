package gossip

import (
	"bytes"
	"strings"
	"testing"

	"weedd/cluster"
)

// However little room is left, a node's part in S3 is announced whole or refused. It only follows
// what released builds read.
func TestAPartInS3IsAnnouncedAtTheEnd(t *testing.T) {
	t.Parallel()
	fitted := 0
	for rack := 380; rack < maxMeta; rack++ {
		plain := cluster.Node{ID: "x", Gossip: "10.0.0.1:7946", Internal: "10.0.0.1:9332", Rack: strings.Repeat("r", rack), Stranger: "10.0.0.4", Denied: "10.0.0.5"}
		want := plain
		want.S3HTTP, want.MetadataID, want.Founding = "10.0.0.1:9000", strings.Repeat("a", 24), 1001
		b, err := encodeMeta(want, 1)
		if err != nil {
			continue
		}
		fitted++
		got, _, err := decodeMeta("x", want.Gossip, append(b, "\x00\x00\x00\x00and more"...))                         // no name, lone writes, floating address or peers, and the fields of a later build
		want.Stranger, want.Denied, plain.Stranger, plain.Denied = got.Stranger, got.Denied, got.Stranger, got.Denied // they give way
		released, _ := encodeMeta(plain, 1)
		if err != nil || got != want || len(b) > maxMeta || !bytes.HasPrefix(b, released) {
			t.Fatalf("a rack of %d bytes: %d bytes, %+v, %v", rack, len(b), got, err)
		}
	}
	if fitted == 0 || fitted == maxMeta-380 {
		t.Errorf("%d sizes have fitted, so the limit was not met", fitted)
	}
}

// Released builds stop reading before the name, and ignore flags that they do not know.
func TestTheNameIsAnnouncedAfterAllThatReleasesRead(t *testing.T) {
	t.Parallel()
	for _, s3 := range []string{"", "10.0.0.1:9000"} {
		plain := cluster.Node{ID: "x", Gossip: "10.0.0.1:7946", Internal: "10.0.0.1:9332", S3HTTP: s3, Returning: true}
		want := plain
		want.Name = "store-1"
		b, err := encodeMeta(want, 1)
		if err != nil {
			t.Fatal(err)
		}
		released, _ := encodeMeta(plain, 1)
		if got, _, err := decodeMeta("x", want.Gossip, b); err != nil || got != want || !bytes.HasPrefix(b, released) {
			t.Errorf("%+v, %v", got, err)
		}
		if got, _, err := decodeMeta("x", want.Gossip, released); err != nil || got != plain {
			t.Errorf("without a name: %+v, %v", got, err)
		}
	}
}

func TestTheFloatingAddressIsAnnouncedAfterAllThatReleasesRead(t *testing.T) {
	t.Parallel()
	for _, plain := range []cluster.Node{{}, {S3HTTP: "10.0.0.1:443"}, {Name: "store-1", LoneWrites: 300}} {
		plain.ID, plain.Gossip, plain.Holding, plain.OnDisk = "x", "10.0.0.1:7946", plain.Name == "", plain.Name != ""
		want := plain
		want.Floating, want.VRRPPeers = "10.0.0.50", "10.0.0.1 10.0.0.2"
		released, _ := encodeMeta(plain, 1)
		b, _ := encodeMeta(want, 1)
		if got, _, err := decodeMeta("x", want.Gossip, b); err != nil || got != want || !bytes.HasPrefix(b, released) {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	}
}

// The count follows all that released builds read, and gives way if there is no room.
func TestLoneWritesAreAnnouncedWhereTheyFit(t *testing.T) {
	t.Parallel()
	announced := map[uint64]bool{}
	for _, name := range []string{"", "store-1"} {
		for rack := 450; rack < maxMeta; rack++ {
			plain := cluster.Node{ID: "x", Gossip: "10.0.0.1:7946", Internal: "10.0.0.1:9332", Rack: strings.Repeat("r", rack), Name: name}
			released, err := encodeMeta(plain, 1)
			if err != nil {
				break
			}
			counting := plain
			counting.LoneWrites = 70_000
			b, err := encodeMeta(counting, 1)
			got, _, _ := decodeMeta("x", plain.Gossip, b)
			if err != nil || got != counting && got != plain || len(b) > maxMeta || !bytes.HasPrefix(b, released) {
				t.Fatalf("a rack of %d bytes: %d bytes, %+v, %v", rack, len(b), got, err)
			}
			announced[got.LoneWrites] = true
		}
	}
	if !announced[0] || !announced[70_000] {
		t.Errorf("the limit was not met: %v", announced)
	}
}
