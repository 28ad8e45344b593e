package scenarios

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench/outcome"
)

func TestOfferKeepsItsRateWhileResponsesAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		s := offer(ctx, 1000, 1, func(i int) int {
			time.Sleep(2 * time.Second)
			return []int{http.StatusOK, http.StatusTooManyRequests, http.StatusServiceUnavailable}[i%3]
		})
		if min(s.Succeeded, s.Rejected, s.Failed) < 900 || s.Succeeded > 1100 || s.P99.Round(time.Second) != 2*time.Second {
			t.Errorf("got %+v, want about 1000 of each outcome and a latency of 2s", s)
		}
	})
}

func TestFindCapacityClimbsFromALowEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue, core := make(chan struct{}, 20), make(chan struct{}, 1)
		got := findCapacity(t.Context(), 60, 3*time.Second, func(int) int {
			select {
			case queue <- struct{}{}:
			default:
				return http.StatusTooManyRequests
			}
			core <- struct{}{}
			time.Sleep(5 * time.Millisecond)
			<-core
			<-queue
			return http.StatusOK
		})
		if got < 190 || got > 201 {
			t.Errorf("capacity is %.0f/s, want 200", got)
		}
	})
}

func TestIsolationReport(t *testing.T) {
	turn := func(old bool, p99 time.Duration, rejected int) IsolationTurn {
		return IsolationTurn{Kind: kindLoad, Old: old,
			Alone:  outcome.Readings{RequestSummary: outcome.RequestSummary{Succeeded: 500, P99: 2 * time.Millisecond}},
			Beside: outcome.Readings{RequestSummary: outcome.RequestSummary{Succeeded: 500, P99: p99 * time.Millisecond, Rejected: rejected}}}
	}
	turns := IsolationTurns{turn(true, 200, 7), turn(false, 90, 0), turn(false, 5, 0), turn(false, 4, 1)}
	var text strings.Builder
	if err := turns.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	if want := "p99 ms 5.00 200 0.025 p99 beside / alone 2.50 100 0.025 failed reads 1 7"; !strings.Contains(strings.Join(strings.Fields(text.String()), " "), want) {
		t.Errorf("the report lacks %q:\n%s", want, &text)
	}
	if turns[:3].Wrong() != "" || turns.Wrong() == "" {
		t.Errorf("only the new binary's rejected read is a finding: %q, %q", turns[:3].Wrong(), turns.Wrong())
	}
}

func TestIsolationReportsEachDataCentre(t *testing.T) {
	turns := IsolationTurns{{Kind: kindFlood, Beside: outcome.Readings{Centres: []outcome.CentreReadings{{
		Centre:   "dc2",
		Reads:    outcome.RequestSummary{Succeeded: 500, P99: 2 * time.Millisecond},
		Searches: outcome.RequestSummary{Succeeded: 500, Failed: 1, P99: 3 * time.Millisecond},
	}}}}}
	var text strings.Builder
	if err := turns.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	want := "dc2 reads beside, p99 ms 2.00 dc2 searches beside, p99 ms 3.00"
	if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), want) {
		t.Errorf("the report lacks %q:\n%s", want, &text)
	}
	if turns.Wrong() == "" {
		t.Error("a failed search is not a finding")
	}
	turns[0].Kind = "cut"
	for centre, want := range map[string]int{faultyCentre: 0, "dc2": 1} {
		turns[0].Beside.Centres[0].Centre = centre
		if got := turns[0].failedReads(); got != want {
			t.Errorf("a failed search in %s counts %d times during a fault, want %d", centre, got, want)
		}
	}
}

func TestAnyFailureAtTheHealthyNodeIsAFinding(t *testing.T) {
	failed := outcome.RequestSummary{Failed: 1}
	for i, during := range []outcome.CentreReadings{{}, {Searches: failed}, {Writes: failed}} {
		during.Centre = faultyCentre
		turn := IsolationTurn{Kind: "leader-paused"}
		turn.Alone.Centres, turn.Beside.Centres = []outcome.CentreReadings{{}}, []outcome.CentreReadings{during}
		if finding := (IsolationTurns{turn}).Wrong(); (finding == "") != (i == 0) {
			t.Errorf("%+v: the finding is %q", during, finding)
		}
	}
}
