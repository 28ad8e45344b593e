package shard

import (
	"errors"
	"testing"

	"vertebra/cluster/transfer"
)

// A source is kept while it makes progress, and abandoned if it returns an error, stalls, or disconnects twice without
// sending a part.
func TestSnapshotSourceFailover(t *testing.T) {
	lost := errors.New("connection lost")
	for name, c := range map[string]struct {
		progress []transfer.Progress
		left     bool
	}{
		"it brings parts":              {[]transfer.Progress{{Received: 1}, {Received: 2}}, false},
		"one broken line":              {[]transfer.Progress{{Received: 1}, {Received: 1, LastErr: lost}}, false},
		"parts between broken lines":   {[]transfer.Progress{{Received: 1, LastErr: lost}, {Received: 2, LastErr: lost}, {Received: 3, LastErr: lost}}, false},
		"nothing between broken lines": {[]transfer.Progress{{Received: 1, LastErr: lost}, {Received: 1, LastErr: lost}}, true},
		"it refuses":                   {[]transfer.Progress{{Received: 1}, {Received: 1, LastErr: &transfer.RemoteError{Reason: transfer.ErrBusy}}}, true},
		"its disk hangs":               {[]transfer.Progress{{Received: 1}, {Received: 1, LastErr: &transfer.RemoteError{Reason: transfer.ErrStalled}}}, true},
		"it sends only keep-alives":    {[]transfer.Progress{{Received: 1, LastErr: transfer.ErrStalled}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := SnapshotSources{asked: "a"}
			for _, p := range c.progress {
				s.recordProgress(p)
			}
			if left := s.failed["a"] > 0; left != c.left {
				t.Errorf("it is left: %v, want %v", left, c.left)
			}
		})
	}
}
