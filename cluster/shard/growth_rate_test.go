package shard

import (
	"testing"
	"time"
)

func TestGrowthRate(t *testing.T) {
	var h growthRate
	at := time.Now()
	visible := uint64(5_000_000) // it was written for long before
	for range 50 {
		at, visible = at.Add(100*time.Millisecond), visible+50
		h.note(at, visible)
	}
	if got := h.note(at, visible); got < 499 || got > 501 {
		t.Errorf("500 entries a second are %v", got)
	}
	for range 20 {
		at = at.Add(100 * time.Millisecond)
		h.note(at, visible)
	}
	if got := h.note(at, visible); got != 0 {
		t.Errorf("none are %v", got)
	}
}
