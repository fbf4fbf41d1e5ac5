package metadata

import (
	"testing"
	"time"
)

func TestALossIsNotedOnceAndOnlyWhileItIsOpen(t *testing.T) {
	var s state
	at := func(second int64) Loss { return Loss{At: time.Unix(second, 0)} }
	s.noteLoss(&NoteLoss{Loss: at(1)})
	if len(s.Losses) > 0 {
		t.Error("a late description has opened a loss that was accepted")
	}
	s.noteLoss(&NoteLoss{Ceiling: 70, Loss: at(1)})
	s.noteLoss(&NoteLoss{Ceiling: 50, Loss: at(1)})
	if s.Spared != 70 || len(s.Losses) != 1 {
		t.Errorf("%d is spared, for %v", s.Spared, s.Losses)
	}
	for second := range int64(2 * maxLosses) {
		s.noteLoss(&NoteLoss{Ceiling: 90, Loss: at(2 + second)})
	}
	if s.Spared != 90 || len(s.Losses) != maxLosses || s.Losses[0].At.Unix() != 1 {
		t.Errorf("%d is spared, for %v", s.Spared, s.Losses)
	}
}
