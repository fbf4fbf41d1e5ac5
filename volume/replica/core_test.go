package replica

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"weedd/volume"
)

var (
	copyA = volume.Holder{Node: "a", Copy: 1}
	copyB = volume.Holder{Node: "b", Copy: 2}
	copyC = volume.Holder{Node: "c", Copy: 3}
)

func list(pairs ...int64) (epochs []volume.EpochStart) {
	for i := 0; i < len(pairs); i += 2 {
		epochs = append(epochs, volume.EpochStart{Epoch: volume.Epoch(pairs[i]), Start: pairs[i+1]})
	}
	return epochs
}

func TestTwoCopiesFindTheirCommonEnd(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		mine   []volume.EpochStart
		myEnd  int64
		theirs []volume.EpochStart
		end    int64
		want   int64 // 0: none
	}{
		"the follower is behind in the same epoch":    {list(1, 8), 100, list(1, 8), 200, 100},
		"the follower has a tail of an old epoch":     {list(1, 8), 300, list(1, 8, 2, 200), 400, 200},
		"the follower led an epoch that nobody saw":   {list(1, 8, 2, 100), 150, list(1, 8, 3, 120), 400, 100},
		"equal numbers with other starts do not meet": {list(1, 8, 2, 100), 150, list(1, 8, 2, 120), 400, 100},
		"starts may fall":                 {list(1, 8), 200, list(1, 8, 2, 200, 3, 100), 400, 100},
		"starts may fall in my list, too": {list(1, 8, 2, 200, 3, 100), 150, list(1, 8, 2, 200), 400, 100},
		"nothing in common":               {list(1, 8), 100, list(2, 8), 100, 0},
		"an empty list":                   {nil, 100, list(1, 8), 100, 0},
	} {
		_, end, ok := commonPrefix(tt.mine, tt.myEnd, tt.theirs, tt.end)
		if ok != (tt.want != 0) || end != tt.want {
			t.Errorf("%s: common end %d, %v; want %d", name, end, ok, tt.want)
		}
	}
	mine, theirs := list(1, 8), list(1, 8, 2, 100)
	theirs[1].Generation = 1
	if _, _, ok := commonPrefix(mine, 100, theirs, 200); ok {
		t.Error("copies of two generations have nothing in common")
	}
}

// leading returns a Core of copy a, which leads {a,b} in epoch 1 while c is
// joining. It has bytes up to 100, and b has none of them yet.
func leading(t *testing.T) *Core {
	t.Helper()
	c := newCore(copyA, 7, coreState{End: FirstRecordOffset, Durable: FirstRecordOffset})
	c.Learn(volume.Entry{Volume: 7, State: volume.StateOpen, Epoch: 1, Version: 1, Primary: "a", Spec: volume.Spec{Placement: 1},
		InSync: []volume.Holder{copyA, copyB}, Joining: []volume.Holder{copyC}})
	c.Entered(1)
	c.Appended(100)
	c.Synced(100)
	if err := c.Writable(); err != nil {
		t.Fatal(err)
	}
	c.Effects()
	return c
}

func (c *Core) attachTo(h volume.Holder, stream uint64, end int64) {
	c.Hello(h, stream)
	c.OnWelcome(h, Message{Kind: KindWelcome, Stream: stream, End: end}, true)
}

func requestKinds(effects []Effect) (kinds []volume.RequestKind) {
	for _, e := range effects {
		if a, ok := e.(SendRequest); ok {
			kinds = append(kinds, a.Request.Kind)
		}
	}
	return kinds
}

func TestACopyThatLostWhatItAcknowledgedLeavesTheSet(t *testing.T) {
	t.Parallel()
	c := leading(t)
	c.attachTo(copyB, 1, 100)
	if c.Committed() != 100 {
		t.Fatalf("committed %d", c.Committed())
	}
	c.attachTo(copyB, 2, 50)
	if got := requestKinds(c.Effects()); !reflect.DeepEqual(got, []volume.RequestKind{volume.RequestRemove}) {
		t.Errorf("asked %v", got)
	}
}

func TestAJoiningCopyThatLostWhatItHadWhenAskedForIsSettledByANewEpoch(t *testing.T) {
	t.Parallel()
	c := leading(t)
	c.attachTo(copyB, 1, 100)
	c.attachTo(copyC, 2, 100)
	if got := requestKinds(c.Effects()); !reflect.DeepEqual(got, []volume.RequestKind{volume.RequestAdd}) {
		t.Fatalf("asked %v", got)
	}
	c.attachTo(copyC, 3, 8)
	if got := requestKinds(c.Effects()); !reflect.DeepEqual(got, []volume.RequestKind{volume.RequestLead}) {
		t.Errorf("asked %v", got)
	}
}

func TestACopyDoesNotAskForEachEpochOfAJumpThatTheMastersHaveForgotten(t *testing.T) {
	t.Parallel()
	for own, want := range map[int64]int{6: 1, 5 + volume.EpochsAhead: 0} {
		c := newCore(copyA, 7, coreState{End: FirstRecordOffset, Durable: FirstRecordOffset, Epochs: list(own, FirstRecordOffset)})
		c.Learn(volume.Entry{Volume: 7, State: volume.StateOpen, Epoch: 5, Version: 1, Primary: "a", InSync: []volume.Holder{copyA}})
		if got := requestKinds(c.Effects()); len(got) != want {
			t.Errorf("in epoch %d it asked %v", own, got)
		}
	}
}

func TestACopyAskedForThatJoinsNoLongerStillCounts(t *testing.T) {
	t.Parallel()
	c := leading(t)
	c.attachTo(copyB, 1, 100)
	c.attachTo(copyC, 2, 100)
	e := c.Entry()
	e.Version, e.Joining = 2, nil
	c.Learn(e)
	c.Appended(200)
	c.Synced(200)
	c.OnAck(copyB, Message{Stream: 1, Durable: 200})
	if c.Committed() != 100 {
		t.Errorf("committed %d without the copy that may have been added", c.Committed())
	}
	if got := requestKinds(c.Effects()); !reflect.DeepEqual(got, []volume.RequestKind{volume.RequestAdd, volume.RequestLead}) {
		t.Errorf("asked %v; only a new epoch ends the wait", got)
	}
}

// lastRemove returns the last question of its kind.
func lastRemove(effects []Effect) (a volume.Request) {
	for _, e := range effects {
		if q, ok := e.(SendRequest); ok && q.Request.Kind == volume.RequestRemove {
			a = q.Request
		}
	}
	return a
}

func TestCopiesThatDifferAreNamedToBeReplaced(t *testing.T) {
	t.Parallel()
	differs := func(c *Core, h volume.Holder, stream uint64) volume.Request {
		c.Hello(h, stream)
		c.OnWelcome(h, Message{Kind: KindWelcome, Stream: stream, End: 50}, false)
		return lastRemove(c.Effects())
	}
	c := leading(t)
	c.attachTo(copyB, 1, 100)
	c.Effects()
	if a := differs(c, copyC, 2); a.Unfit || len(a.Copies) > 0 || !reflect.DeepEqual(a.Replace, []volume.Holder{copyC}) {
		t.Errorf("a joining copy: %+v", a)
	}
	if a := differs(c, copyB, 3); !a.Unfit || !reflect.DeepEqual(a.Copies, []volume.Holder{copyB}) || !reflect.DeepEqual(a.Replace, []volume.Holder{copyB, copyC}) {
		t.Errorf("and one in sync: %+v", a)
	}
	c = leading(t)
	c.attachTo(copyB, 1, 100)
	c.attachTo(copyB, 2, 50)
	if a := lastRemove(c.Effects()); !a.Unfit || len(a.Replace) > 0 {
		t.Errorf("one that is only behind: %+v", a)
	}
	c = leading(t)
	c.Hello(copyC, 1)
	c.OnRefusal(copyC, Message{Kind: KindRefusal, Stream: 1, Code: CodeWrongCopy})
	if a := lastRemove(c.Effects()); len(a.Replace) > 0 {
		t.Errorf("one that is about to be made: %+v", a)
	}
}

func TestAFollowerPublishesNothingBeforeItsPrimaryHasCompared(t *testing.T) {
	t.Parallel()
	c := follower(100, 8)
	plan, refusal := c.OnHello(hello(2, 100, 200, 90))
	if refusal != nil {
		t.Fatalf("%+v", refusal)
	}
	c.Attached(plan.Stream, 100)
	if c.Committed() != 8 {
		t.Errorf("committed %d by attaching", c.Committed())
	}
	c.BatchesAppended(100, 100, 90)
	if c.Committed() != 90 {
		t.Errorf("committed %d by the first batch", c.Committed())
	}
}

func TestAPrimaryThatLostItsTailFails(t *testing.T) {
	t.Parallel()
	c := leading(t)
	c.Hello(copyB, 1)
	c.OnRefusal(copyB, Message{Kind: KindRefusal, Stream: 1, Code: CodeAhead, End: 100})
	if c.Failure() != nil {
		t.Fatal("a late Hello is no reason")
	}
	c.Hello(copyB, 2)
	c.OnRefusal(copyB, Message{Kind: KindRefusal, Stream: 2, Code: CodeAhead, End: 101})
	if c.Failure() == nil || c.Writable() == nil {
		t.Error("it goes on")
	}
}

// follower returns a Core of copy b that followed epoch 1 up to end.
func follower(end, committed int64) *Core {
	return newCore(copyB, 7, coreState{Epochs: list(1, 8), End: end, Durable: end, Committed: committed})
}

func hello(epoch volume.Epoch, start, end, committed int64) Message {
	return Message{Kind: KindHello, Stream: 9, From: copyA, To: copyB, Epochs: list(1, 8, int64(epoch), start), End: end, Committed: committed,
		Entry: volume.Entry{Volume: 7, State: volume.StateOpen, Epoch: epoch, Version: uint64(epoch), Primary: "a", InSync: []volume.Holder{copyA, copyB}}}
}

// firstHello is the hello of a primary that has never entered epoch 1.
func firstHello(epoch volume.Epoch, start int64) Message {
	m := hello(epoch, start, 200, 8)
	m.Epochs = m.Epochs[1:]
	return m
}

func TestTheFirstPrimaryFollowsACopyThatItHasNeverReached(t *testing.T) {
	t.Parallel()
	if plan, refusal := follower(100, 8).OnHello(firstHello(2, 8)); refusal != nil || plan.TruncateTo != FirstRecordOffset {
		t.Errorf("cut to %d, %+v", plan.TruncateTo, refusal)
	}
}

func TestAFollowerRefuses(t *testing.T) {
	t.Parallel()
	late := hello(1, 8, 50, 8)
	late.Epochs = list(1, 8)
	other := hello(2, 100, 100, 8)
	other.To.Copy = 99
	impostor := hello(2, 100, 100, 8)
	impostor.From = copyC
	yields := hello(2, 60, 60, 8)
	yields.Yields = true
	for name, tt := range map[string]struct {
		c    *Core
		m    Message
		want Code
	}{
		"to cut all for a log that began with other records":  {follower(100, 8), firstHello(2, 60), CodeDiverged},
		"to cut all for an empty copy that was promoted":      {follower(100, 8), firstHello(1+volume.EpochsAhead, 8), CodeDiverged},
		"to cut all, of which it knows some committed":        {follower(100, 80), firstHello(2, 8), CodeMore},
		"to cut below what it knows committed":                {follower(100, 80), hello(2, 60, 60, 8), CodeMore},
		"to cut what may be committed, if the primary yields": {follower(100, 8), yields, CodeMore},
		"to cut committed bytes that an operator gave up":     {follower(100, 80), hello(1+volume.EpochsAhead, 60, 60, 8), CodeDiverged},
		"to count as in sync without what is committed":       {follower(100, 8), hello(2, 200, 200, 150), CodeBehind},
		"to cut what came by a later Hello of this epoch":     {follower(100, 8), late, CodeAhead},
		"what is meant for another copy":                      {follower(100, 8), other, CodeWrongCopy},
		"one that does not lead by the entry that it sends":   {follower(100, 8), impostor, CodeStale},
	} {
		if _, refusal := tt.c.OnHello(tt.m); refusal == nil || refusal.Code != tt.want {
			t.Errorf("%s: %+v, want %s", name, refusal, tt.want)
		}
	}
	c := follower(100, 8)
	plan, refusal := c.OnHello(hello(2, 60, 60, 8))
	if refusal != nil || plan.TruncateTo != 60 {
		t.Fatalf("cut to %d, %+v; want 60", plan.TruncateTo, refusal)
	}
	if _, refusal := c.OnHello(hello(2, 60, 60, 8)); refusal == nil || refusal.Code != CodeBusy {
		t.Errorf("a Hello while it cuts: %+v", refusal)
	}
}

// The primary and the masters were restored to epoch 2. Copy b had gone on to a later one, and has restarted.
func TestARestoredPrimaryMakesWayForACopyOfAForgottenEpoch(t *testing.T) {
	t.Parallel()
	compacted := list(1, 8, 4, 80)
	compacted[1].Generation = 1
	for name, tt := range map[string]struct {
		b          coreState
		knowsEntry bool
		want       volume.Request // without a Kind: none
	}{
		"its tail is pending":       {b: coreState{Epochs: list(1, 8, 4, 80), End: 100, Committed: 60}, want: volume.Request{Kind: volume.RequestYield, Successor: copyB}},
		"its tail is committed":     {b: coreState{Epochs: list(1, 8, 4, 80), End: 100, Committed: 100}, want: volume.Request{Kind: volume.RequestYield, Successor: copyB, Proven: true}},
		"it has no more":            {b: coreState{Epochs: list(1, 8, 4, 60), End: 60, Committed: 60}},
		"it lacks committed bytes":  {b: coreState{Epochs: list(1, 8, 4, 40), End: 100, Committed: 100}},
		"it was compacted":          {b: coreState{Epochs: compacted, End: 100, Committed: 100}},
		"the epochs have jumped":    {b: coreState{Epochs: list(1, 8, 2+volume.EpochsAhead, 80), End: 100, Committed: 100}},
		"it can show a newer entry": {b: coreState{Epochs: list(1, 8, 4, 80), End: 100, Committed: 100}, knowsEntry: true},
	} {
		a := newCore(copyA, 7, coreState{Epochs: list(1, 8), End: 60, Durable: 60, Committed: 60})
		a.Learn(hello(2, 0, 0, 0).Entry)
		a.LeadGranted()
		a.Entered(2)
		a.Appended(70) // a write that has waited for the start
		a.Effects()
		tt.b.Durable = tt.b.End
		b := newCore(copyB, 7, tt.b)
		if tt.knowsEntry {
			b.Learn(hello(4, 0, 0, 0).Entry)
		}
		m, _ := a.Hello(copyB, 1)
		_, refusal := b.OnHello(m)
		if refusal == nil || (refusal.Code == CodeStale) != (tt.want.Kind == "") {
			t.Fatalf("%s: refusal %+v", name, refusal)
		}
		if tt.want.Kind == "" {
			continue
		}
		a.OnRefusal(copyB, *refusal)
		a.Suspect(copyB)
		tt.want.Volume, tt.want.Epoch, tt.want.From = 7, 2, copyA
		if got := a.Effects(); !reflect.DeepEqual(got, []Effect{SendRequest{tt.want}}) {
			t.Errorf("%s: effects %+v, want the request %+v", name, got, tt.want)
		}
	}
}

func TestAnEpochIsEnteredOnlyWhenTheLogIsAtRest(t *testing.T) {
	t.Parallel()
	c := follower(100, 8)
	m := hello(1, 8, 100, 8)
	m.Epochs = list(1, 8)
	if _, refusal := c.OnHello(m); refusal != nil {
		t.Fatal(refusal)
	}
	c.Attached(9, 100)
	if err := c.OnBatch(Message{Stream: 9, Offset: 100, Bytes: make([]byte, 50)}); err != nil {
		t.Fatal(err)
	}
	c.Effects()
	e := hello(2, 0, 0, 0).Entry
	e.Primary = "b"
	c.Learn(e)
	if got := c.Effects(); !reflect.DeepEqual(got, []Effect{Unfollow{9}}) {
		t.Fatalf("effects %v while a batch is being appended", got)
	}
	c.BatchesAppended(150, 150, 8)
	if got := c.Effects(); !reflect.DeepEqual(got, []Effect{EnterEpoch{Epoch: 2, Start: 150}}) {
		t.Fatalf("effects %v", got)
	}
	e.Epoch, e.Version = 3, 3
	c.Learn(e) // overtaken while it enters
	c.Entered(2)
	if got := c.Effects(); c.Leading() || !reflect.DeepEqual(got, []Effect{EnterEpoch{Epoch: 3, Start: 150}}) {
		t.Errorf("leading %v, effects %v", c.Leading(), got)
	}
}

func messages() []Message {
	refusal := Message{Kind: KindRefusal, Stream: 2, Code: CodeStale, Reason: "why", End: 9, Entry: hello(3, 9, 9, 9).Entry}
	return []Message{
		hello(2, 60, 60, 8), refusal,
		{Kind: KindWelcome, Stream: 1 << 63, End: 77, Checksum: 5},
		{Kind: KindBatch, Stream: 1, Seq: 2, Offset: 3, Committed: 4, Bytes: []byte("records")},
		{Kind: KindBatch, Stream: 1, Seq: 2, Offset: 3, Committed: 4, Bytes: []byte{}},
		{Kind: KindAck, Stream: 1, Seq: 2, Durable: 3},
		{Kind: KindAck, Stream: 1, Seq: 2, Durable: 3, Synced: 4},
	}
}

func TestMessagesComeBackAsTheyWere(t *testing.T) {
	t.Parallel()
	for _, m := range messages() {
		header, payload := m.Frame()
		if len(payload) > 0 && &payload[0] != &m.Bytes[0] {
			t.Errorf("%s: the payload is a copy", m.Kind)
		}
		var got Message
		if err := got.Unframe(append(header, payload...)); err != nil {
			t.Fatalf("%s: %v", m.Kind, err)
		}
		if !reflect.DeepEqual(got, m) {
			t.Errorf("%s: got %+v, want %+v", m.Kind, got, m)
		}
	}
}

func FuzzUnframe(f *testing.F) {
	for _, m := range messages() {
		header, payload := m.Frame()
		f.Add(append(header, payload...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, again Message
		if m.Unframe(bytes.Clone(b)) != nil {
			return
		}
		header, payload := m.Frame()
		if err := again.Unframe(append(header, payload...)); err != nil {
			t.Fatalf("%+v: %v", m, err)
		}
		x, _ := json.Marshal(m)
		y, _ := json.Marshal(again)
		if m.Kind != again.Kind || !bytes.Equal(x, y) || !bytes.Equal(m.Bytes, again.Bytes) || m.Seq != again.Seq || m.Offset != again.Offset || m.Durable != again.Durable {
			t.Fatalf("%+v came back as %+v", m, again)
		}
		c := follower(100, 8)
		c.Learn(hello(1, 8, 8, 8).Entry)
		c.OnHello(m) // whatever the message says, it must not crash the copy
	})
}

func TestACopyThatLeavesIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	c := leading(t)
	c.attachTo(copyB, 1, 100)
	c.attachTo(copyC, 2, 100)
	c.Effects()
	c.OnLeaving(copyB, Message{Kind: KindLeaving, Stream: 9})
	c.Appended(200)
	if got := requestKinds(c.Effects()); len(got) > 0 {
		t.Errorf("a word by another stream: asked %v", got)
	}
	c.Synced(200)
	c.OnAck(copyB, Message{Stream: 1, Durable: 200})
	c.OnAck(copyC, Message{Stream: 2, Durable: 200})
	c.Effects()
	c.OnLeaving(copyB, Message{Kind: KindLeaving, Stream: 1})
	if got := requestKinds(c.Effects()); len(got) > 0 {
		t.Errorf("nothing waits (rule R9), and yet it asked %v", got)
	}
	c.Appended(300)
	if got := lastRemove(c.Effects()).Copies; !reflect.DeepEqual(got, []volume.Holder{copyB}) {
		t.Errorf("asked to remove %v", got)
	}
	c.OnAck(copyB, Message{Stream: 1, Durable: 300})
	c.OnAck(copyC, Message{Stream: 2, Durable: 300})
	c.Synced(300)
	if c.Committed() != 300 {
		t.Errorf("committed %d: until it is out it counts, and answers", c.Committed())
	}
}

func TestACopyThatLeavesIsNotAdded(t *testing.T) {
	t.Parallel()
	for name, back := range map[string]func(c *Core){
		"by another stream": func(c *Core) { c.attachTo(copyC, 3, 100) },
		"by the same one, whose hello was repeated": func(c *Core) {
			c.OnWelcome(copyC, Message{Kind: KindWelcome, Stream: 2, End: 100}, true)
		},
	} {
		c := leading(t)
		c.attachTo(copyB, 1, 100)
		c.Hello(copyC, 2)
		c.OnWelcome(copyC, Message{Kind: KindWelcome, Stream: 2, End: 100, Leaving: true}, true)
		if got := requestKinds(c.Effects()); len(got) > 0 {
			t.Errorf("asked %v", got)
		}
		back(c) // it was restarted
		if got := requestKinds(c.Effects()); !reflect.DeepEqual(got, []volume.RequestKind{volume.RequestAdd}) {
			t.Errorf("met again %s: asked %v", name, got)
		}
	}
}
