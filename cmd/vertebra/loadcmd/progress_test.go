package loadcmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"vertebra/api/load"
)

func TestProgressLine(t *testing.T) {
	now := load.Summary{Loaded: 500, LoadedNow: 100, Offset: 600, Elapsed: 10 * time.Second}
	for _, test := range []struct {
		start, size int64
		want        string
	}{
		{0, 1000, "f: 500 people, 10/s, 60 %, 7s left"},
		{500, 1000, "f: 500 people, 10/s, 60 %, 40s left"}, // resumed: only 100 bytes in 10 s
		{0, -1, "f: 500 people, 10/s"},
	} {
		if got := progressLine("f", test.start, test.size, now); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

func TestVaccinationsAreNotPeople(t *testing.T) {
	for vaccinations, want := range map[int64]string{2: "loaded 3 people and 2 vaccinations in", 5: "loaded 5 vaccinations in"} {
		if got := SummaryLine(load.Summary{LoadedNow: 5, VaccinationsNow: vaccinations}); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestSummaryLine(t *testing.T) {
	s := load.Summary{Loaded: 1_000_000, LoadedNow: 400_000, Bad: 3, Elapsed: 100 * time.Second}
	if got, want := SummaryLine(s), "loaded 400000 people in 1m40s (4000 records/s), 3 lines left out"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.ResumedAt, s.Retries, s.Reconnects = 600_000, 2, 1
	if got, want := SummaryLine(s), "loaded 400000 people in 1m40s (4000 records/s), 3 lines left out; "+
		"1000000 in all, resumed after line 600000; 2 retries, 1 reconnects"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBadLinesAreListedUpToABound(t *testing.T) {
	var out bytes.Buffer
	s := newProgress(&out, Source{Name: "f", Size: -1})
	for i := range int64(maxBadShown + 50) {
		s.bad(load.BadLine{Line: i + 1, Reason: "not JSON"})
	}
	last := fmt.Sprintf("f:%d: left out: not JSON\nf: further lines left out are counted, not listed\n", maxBadShown)
	if strings.Count(out.String(), "\n") != maxBadShown+1 || !strings.HasSuffix(out.String(), last) {
		t.Errorf("%d lines", strings.Count(out.String(), "\n"))
	}
}

// A load that cannot connect prints the reason once, instead of retrying silently.
func TestABrokenConnectionIsExplainedOnce(t *testing.T) {
	var out bytes.Buffer
	s := newProgress(&out, Source{Name: "f", Size: -1})
	for range 3 {
		s.connectionError(status.Error(codes.Unavailable, "connection refused"))
	}
	s.advance(load.Summary{})
	s.connectionError(status.Error(codes.Unavailable, "connection refused"))
	s.connectionError(status.Error(codes.Unavailable, "error reading server preface: EOF"))
	want := strings.Repeat("f: no connection, trying again: connection refused\n", 2) +
		"f: no connection, trying again: error reading server preface: EOF\n"
	if got := out.String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
