package faults

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	measured "vertebra/bench/outcome"
	"vertebra/lab/wan"
)

// Spread replaces the simulated links between the cluster's data centres. Each link has one direction. Without links
// there is no added delay. Existing cuts remain.
func (c *Cluster) Spread(links []measured.Link) error {
	lines := make([]wan.LinkLine, len(links))
	for i, l := range links {
		lines[i] = wan.LinkLine{From: l.From, To: l.To, Delay: wan.Duration(spanOf(l.Delay)), Jitter: wan.Duration(spanOf(l.Jitter)), Loss: l.Loss}
	}
	l := c.lab
	l.cutting.Lock()
	defer l.cutting.Unlock()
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
	l.Delay = milliseconds(delay)
	if failed == nil && len(parts) > 3 {
		var jitter time.Duration
		jitter, failed = time.ParseDuration(parts[3])
		l.Jitter = milliseconds(jitter)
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

// ThreeCentres returns links between three data centres with one-way delays of 10, 20 and 35 ms. dc1 is the most
// central.
func ThreeCentres() (links []measured.Link) {
	for _, from := range dataCentres {
		for _, to := range dataCentres {
			if from != to {
				links = append(links, measured.Link{From: from, To: to, Delay: milliseconds(oneWay(from, to))})
			}
		}
	}
	return links
}

// centres returns the data centres that have nodes.
func (l *lab) centres() (names []string) {
	for _, n := range l.nodes {
		if !slices.Contains(names, n.dataCentre) {
			names = append(names, n.dataCentre)
		}
	}
	return names
}

// cutAll applies network cuts, and returns a function that heals them.
func (l *lab) cutAll(lines []wan.CutLine) (heal func() error, err error) {
	l.cutting.Lock()
	defer l.cutting.Unlock()
	l.cuts = append(l.cuts, lines...)
	return func() error {
		l.cutting.Lock()
		defer l.cutting.Unlock()
		for _, line := range lines {
			if i := slices.Index(l.cuts, line); i >= 0 {
				l.cuts = slices.Delete(l.cuts, i, i+1)
			}
		}
		return l.writeCuts()
	}, l.writeCuts()
}

// Dir returns the parent of the nodes' directories.
func (c *Cluster) Dir() string { return c.lab.dir }
