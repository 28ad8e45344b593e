package health

import (
	"context"
	"maps"
	"sync"
	"time"

	"vertebra/cluster/placement"
)

const (
	// trialTimeout limits a trial connection. It allows for one lost packet.
	trialTimeout = 2 * time.Second
	// keepTrial is how long a successful trial is reused. A failed one is repeated at the next call.
	keepTrial = 10 * time.Second
)

// Trials finds the peers to which this node could not connect again. A changed firewall, a certificate or a name can stop
// new connections while the old ones work for months. It sends nothing unless Failing is called.
//
// It is safe for concurrent use; mu guards passed.
type Trials struct {
	try    func(ctx context.Context, server string) error
	uptime func() time.Duration

	mu     sync.Mutex
	passed map[placement.Server]time.Duration // the uptime of each recent success
}

// NewTrials returns a Trials that opens and closes a connection with try.
func NewTrials(try func(ctx context.Context, server string) error, uptime func() time.Duration) *Trials {
	return &Trials{try: try, uptime: uptime, passed: map[placement.Server]time.Duration{}}
}

// Failing returns those of the peers to which a new connection fails, in no order.
func (t *Trials) Failing(ctx context.Context, peers []placement.Server) (failing []placement.Server) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	var trying sync.WaitGroup
	for _, peer := range t.untried(peers) {
		trying.Go(func() {
			err := t.try(ctx, peer.String())
			t.mu.Lock()
			defer t.mu.Unlock()
			if err != nil {
				failing = append(failing, peer)
				return
			}
			t.passed[peer] = t.uptime()
		})
	}
	trying.Wait()
	return failing
}

// untried returns those of the peers that have no recent success.
func (t *Trials) untried(peers []placement.Server) (untried []placement.Server) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.uptime()
	maps.DeleteFunc(t.passed, func(_ placement.Server, at time.Duration) bool { return now-at >= keepTrial })
	for _, peer := range peers {
		if _, passed := t.passed[peer]; !passed {
			untried = append(untried, peer)
		}
	}
	return untried
}
