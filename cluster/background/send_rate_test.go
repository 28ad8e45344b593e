package background

import (
	"testing"
	"testing/synctest"
	"time"
)

// sendOver sends for the given seconds over a link with a capacity in MiB a second. It returns the mean rate of the
// second half, and the number of seconds that ended with a queue of over 5 ms.
func sendOver(t *testing.T, s *Scheduler, capacity float64, seconds int) (rate float64, queuedSeconds int) {
	var backlog float64
	for second := range seconds {
		sent := 0.0
		for end := time.Now().Add(time.Second); time.Now().Before(end); sent++ {
			if err := s.WaitToSend(t.Context(), Copy, 1<<20); err != nil {
				t.Fatal(err)
			}
		}
		backlog = min(max(backlog+sent-capacity, 0), capacity/10)
		queued := backlog/capacity > 0.005
		s.AdaptSendRate(queued)
		if queued {
			queuedSeconds++
		}
		if second >= seconds/2 {
			rate += sent / float64(seconds-seconds/2)
		}
	}
	return rate, queuedSeconds
}

func TestSendRateFindsWhatALinkCanSpare(t *testing.T) {
	for _, test := range []struct {
		name                  string
		set                   int64
		serving               bool
		capacity, least, most float64
		queuedSeconds         int
	}{
		{name: "a gigabit", capacity: 115, least: 85, most: 115, queuedSeconds: 12},
		{name: "five gigabits", capacity: 575, least: 425, most: 575, queuedSeconds: 12},
		{name: "a narrow link keeps the lowest rate", capacity: 10, least: 15, most: 17, queuedSeconds: 200},
		{name: "the share still applies", serving: true, capacity: 5000, least: 600, most: 680},
		{name: "a set rate stays", set: 8 << 20, capacity: 115, least: 7.5, most: 8.5},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(2)
			s.SetCopyRate(test.set)
			s.SetPeersServing(test.serving)
			rate, queued := sendOver(t, s, test.capacity, 200)
			if rate < test.least || rate > test.most || queued > test.queuedSeconds {
				t.Errorf("%s: %.0f MiB/s, and a queue for %d of 200 seconds", test.name, rate, queued)
			}
		})
	}
}

// Nothing observes the link of a backup, and the next transfer may use another link.
func TestOnlyRunningTransfersExceedTheBaseRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2)
		s.SetCopyRate(0)
		sendOver(t, s, 575, 30)
		began := time.Now()
		if err := s.WaitBytes(t.Context(), Backup, 2*BaseCopyRate, NoLimit); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != 2*time.Second-copyBurst {
			t.Errorf("two seconds of the base rate took %v", took)
		}
		s.AdaptSendRate(false)
		if got := s.CopyRate(); got != MinSendRate {
			t.Errorf("the rate is %d after the transfers have ended", got)
		}
		if rate, _ := sendOver(t, s, 575, 30); rate < 350 {
			t.Errorf("the next transfer reaches only %.0f MiB/s", rate)
		}
	})
}
