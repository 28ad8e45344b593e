package harness

import (
	"os"
	"slices"
	"sync"
	"time"

	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// samples records the servers' CPU usage every second.
type samples struct {
	servers func() []meter.Server
	end     chan struct{}
	done    sync.WaitGroup

	mu    sync.Mutex
	cores [][]float64
}

// sample reads at each full second of the timeline.
func (s *samples) sample(began time.Time) {
	last, at := s.read(), time.Now()
	for {
		next := time.NewTimer(time.Second - time.Since(began)%time.Second)
		select {
		case <-s.end:
			next.Stop()
			return
		case <-next.C:
		}
		now, read := time.Now(), s.read()
		s.mu.Lock()
		for i := range s.cores {
			s.cores[i] = append(s.cores[i], max(read[i]-last[i], 0).Seconds()/now.Sub(at).Seconds())
		}
		s.mu.Unlock()
		last, at = read, now
	}
}

// read returns each server's CPU time, or 0 if it is unavailable.
func (s *samples) read() []time.Duration {
	servers := s.servers()
	all := make([]time.Duration, len(servers))
	for i, server := range servers {
		all[i], _ = server.CPU()
	}
	return all
}

func (s *samples) series() (series []outcome.ProcessSeries) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, server := range s.servers() {
		if server.Admin == "" || slices.Max(append(s.cores[i], 0)) > 0 {
			series = append(series, outcome.ProcessSeries{Name: server.Name, CPU: slices.Clone(s.cores[i])})
		}
	}
	return series
}

// ownCPU returns the CPU time of this process.
func ownCPU() time.Duration {
	used, _ := meter.Server{Process: os.Getpid()}.CPU()
	return used
}
