package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// An urgent event overtakes a backlog, but not its own subject's earlier event, and nothing that it overtakes is lost.
func TestUrgentEventOvertakesFanOut(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		start := make(chan struct{})
		n, _ := StartMailNode(t, OneShard, func(c *cluster.Config) {
			match, deliver := c.Outbox.Match, c.Outbox.Deliver
			c.Outbox.Urgent = func(e record.Event) bool { return strings.HasPrefix(string(e.Body), "result") }
			c.Outbox.Match = func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				<-start
				all, err := match(v, e)
				for i := 0; i < 70 && e.Subject == "other"; i++ { // enough to fill a round
					all = append(all, jobapi.Delivery{To: "crowd", Body: make([]byte, 64<<10)})
				}
				return all, err
			}
			var seen sync.Map
			c.Outbox.Deliver = func(
				v record.Reader, to record.Subject, all []jobapi.Delivery, now time.Time,
			) (record.Mutation, error) {
				return deliver(v, to, slices.DeleteFunc(slices.Clone(all), func(d jobapi.Delivery) bool {
					_, repeated := seen.LoadOrStore(string(d.Body), true)
					return repeated
				}), now)
			}
		})
		for i := range 5 {
			Emit(t, n, "other", fmt.Sprint(i), "m1")
		}
		Emit(t, n, "s", "moved", "m1")
		Emit(t, n, "s", "result", "m1")
		close(start)
		AwaitDelivered(t, n)
		got := Inbox(t, n, "m1")
		if at := slices.Index(got, "s result"); len(got) != 7 || at > 3 || slices.Index(got, "s moved") != at-1 {
			t.Errorf("inbox %q", got)
		}
	})
}

func TestRecentDeadLettersAreAllKept(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		p.Reject("s bad")
		addDeadLetters(t, n, 0, jobapi.MaxDeadLetters)
		Emit(t, n, "s", "bad", "m1")
		Until(t, "the status counts them", func() bool {
			return strings.Contains(fmt.Sprint(n.Jobs().Backlogs.DeliveryNotes()), fmt.Sprint(jobapi.MaxDeadLetters+1))
		})
	})
}
