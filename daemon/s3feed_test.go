package daemon

import (
	"testing"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/mirror"
)

func TestEveryKindOfTargetHasItsSender(t *testing.T) {
	t.Parallel()
	for kind := range senders {
		if !kind.IsPermanent() {
			t.Errorf("a %s is not in metadata.TargetKinds", kind)
		}
	}
	for kind := range metadata.TargetKinds {
		if senders[kind] == nil {
			t.Errorf("a %s is not in senders", kind)
			continue
		}
		target := metadata.Target{Kind: kind, URL: "https://far.test", RemoteBucket: "copy", AccessKey: "key", Secret: "secret"}
		sender, err := senders[kind](mirror.Source{}, target)
		if err != nil {
			t.Errorf("a %s: %v", kind, err)
			continue
		}
		sender.Close()
		_, isComparer := sender.(feed.Comparer)
		_, isRemote := sender.(mirror.Remote)
		if isComparer != kind.IsCopy() || isRemote != kind.IsCopy() {
			t.Errorf("a %s: a copy %t, a feed.Comparer %t, a mirror.Remote %t; want all or none", kind, kind.IsCopy(), isComparer, isRemote)
		}
	}
}
