package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	measured "vertebra/bench/outcome"
	"vertebra/cluster/placement"
	"vertebra/lab/wan"
)

// SetLinks replaces the simulated links between the cluster's data centres. Each link has one direction. Without links
// there is no added delay. Existing cuts remain.
func (c *Cluster) SetLinks(links []measured.Link) error { return c.lab.SetLinks(links) }

// SetLinks replaces the simulated links between data centres.
func (l *Lab) SetLinks(links []measured.Link) error {
	lines := make([]wan.LinkRule, len(links))
	for i, l := range links {
		lines[i] = wan.LinkRule{From: l.From, To: l.To, Delay: wan.Duration(spanOf(l.Delay)), Jitter: wan.Duration(spanOf(l.Jitter)), Loss: l.Loss}
	}
	l.networkMu.Lock()
	defer l.networkMu.Unlock()
	before := l.links
	l.links = lines
	if err := l.writeCuts(); err != nil {
		l.links = before
		return err
	}
	return nil
}

// ErrLink is returned for an invalid link specification.
var ErrLink = errors.New("faults: a link is from:to:delay:jitter:loss, the last two as wanted, as in dc1:dc2:10ms:1ms:0.001")

// ParseLink parses "from:to:delay[:jitter[:loss]]" and returns a link for each direction.
func ParseLink(text string) (both []measured.Link, err error) {
	parts := strings.Split(text, ":")
	if len(parts) < 3 || len(parts) > 5 || parts[0] == "" || parts[1] == "" {
		return nil, fmt.Errorf("%w: %q", ErrLink, text)
	}
	l := measured.Link{From: parts[0], To: parts[1]}
	delay, failed := time.ParseDuration(parts[2])
	l.Delay = Milliseconds(delay)
	if failed == nil && len(parts) > 3 {
		var jitter time.Duration
		jitter, failed = time.ParseDuration(parts[3])
		l.Jitter = Milliseconds(jitter)
	}
	if failed == nil && len(parts) > 4 {
		l.Loss, failed = strconv.ParseFloat(parts[4], 64)
	}
	if failed != nil || l.Delay < 0 || l.Jitter < 0 || !(l.Loss >= 0 && l.Loss < 1) {
		return nil, fmt.Errorf("%w: %q", ErrLink, text)
	}
	back := l
	back.From, back.To = l.To, l.From
	return []measured.Link{l, back}, nil
}

// spanOf converts milliseconds to a duration.
func spanOf(milliseconds float64) time.Duration {
	return time.Duration(milliseconds * float64(time.Millisecond))
}

// centres returns the data centres that have nodes.
func (l *Lab) centres() (names []string) {
	for _, n := range l.Nodes {
		if !slices.Contains(names, n.DataCentre) {
			names = append(names, n.DataCentre)
		}
	}
	return names
}

// Cut applies network cuts, and returns a function that heals them.
func (l *Lab) Cut(lines []wan.CutRule) (heal func() error, err error) {
	l.networkMu.Lock()
	defer l.networkMu.Unlock()
	l.cuts = append(l.cuts, lines...)
	return func() error {
		l.networkMu.Lock()
		defer l.networkMu.Unlock()
		for _, line := range lines {
			if i := slices.Index(l.cuts, line); i >= 0 {
				l.cuts = slices.Delete(l.cuts, i, i+1)
			}
		}
		return l.writeCuts()
	}, l.writeCuts()
}

// Dir returns the parent of the nodes' directories.
func (c *Cluster) Dir() string { return c.lab.Dir }

// CutsOf returns the cuts that stall all traffic to and from a data centre.
func CutsOf(dataCentre string, all []string) (cuts []wan.CutRule) {
	for _, other := range all {
		if other != dataCentre {
			cuts = append(cuts, wan.CutRule{From: dataCentre, To: other, Cut: wan.Stall, BothWays: true})
		}
	}
	return cuts
}

// NetworkUpdateDelay is how long all nodes take to notice a change to the network file, which they poll every 100 ms.
const NetworkUpdateDelay = 300 * time.Millisecond

// GatherLeaders transfers every leadership to a data centre, which is quicker than waiting for the planner.
func (l *Lab) GatherLeaders(ctx context.Context, centre string) error {
	status, err := l.Status(ctx)
	if err != nil {
		return err
	}
	var transfers errgroup.Group
	for _, s := range status.Shards {
		at := slices.IndexFunc(l.Nodes, func(n *Node) bool {
			votes := func(r placement.ReplicaStatus) bool { return r.Node == n.ID && r.Role == placement.Voter }
			return n.DataCentre == centre && slices.ContainsFunc(s.Replicas, votes)
		})
		if at < 0 {
			return fmt.Errorf("shard %d has no voter in %s", s.ID, centre)
		}
		transfers.Go(func() error {
			return l.Command(ctx, fmt.Sprintf("shards/%d/transfer", s.ID), map[string]string{"to": l.Nodes[at].ID})
		})
	}
	return transfers.Wait()
}
