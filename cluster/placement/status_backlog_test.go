package placement

import (
	"strings"
	"testing"
)

func TestStatusAddsUpBacklogs(t *testing.T) {
	var s Status
	s.AddBacklogs(Backlog{"timer", 5, 0, 0}, Backlog{"quality", 900, 10, 90})
	s.AddBacklogs(Backlog{"quality", 100, 20, 5}, Backlog{"timer", 5, 1, 5})
	const want = "BACKLOG ITEMS ITEMS/S DONE IN quality 1000 30 1m30s timer 10 1 not known"
	if text := s.Text(); !strings.HasSuffix(strings.Join(strings.Fields(text), " "), want) {
		t.Error(text)
	}
}
