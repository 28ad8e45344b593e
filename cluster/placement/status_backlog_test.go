package placement

import (
	"strings"
	"testing"
)

func TestStatusAddsUpBacklogs(t *testing.T) {
	var s Status
	s.AddBacklogs(Backlog{Kind: "timer", Items: 5}, Backlog{Kind: "quality", Items: 900, PerSecond: 10, SecondsLeft: 90})
	s.AddBacklogs(Backlog{Kind: "quality", Items: 100, PerSecond: 20, SecondsLeft: 5})
	s.AddBacklogs(Backlog{Kind: "timer", Items: 5, PerSecond: 1, SecondsLeft: 5})
	const want = "BACKLOG ITEMS ITEMS/S DONE IN quality 1000 30 1m30s timer 10 1 not known"
	if text := s.Text(); !strings.HasSuffix(strings.Join(strings.Fields(text), " "), want) {
		t.Error(text)
	}
}
