package scenarios

import (
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/bench/faults"
	measured "vertebra/bench/outcome"
	"vertebra/lab/wan"
)

const (
	// congestedFor is how long a link is slow before it fails.
	congestedFor = 2 * time.Second
	// heavyLoss is the share of packets that a lossy link loses.
	heavyLoss = 0.3
)

// injector begins a fault, and returns the function that ends it.
type injector func(context.Context, *faults.Lab) (heal func() error, err error)

// degrade changes both directions of the links from a data centre to some others.
func degrade(change func(*measured.Link), from string, to ...string) injector {
	return func(_ context.Context, l *faults.Lab) (func() error, error) {
		links := ThreeCentres()
		for i, link := range links {
			out := link.From == from && slices.Contains(to, link.To)
			back := link.To == from && slices.Contains(to, link.From)
			if out || back {
				change(&links[i])
			}
		}
		return func() error { return l.SetLinks(ThreeCentres()) }, l.SetLinks(links)
	}
}

// lossy makes links lose many of their packets.
func lossy(from string, to ...string) injector {
	return degrade(func(link *measured.Link) { link.Loss = heavyLoss }, from, to...)
}

// congestAndCut adds some milliseconds to the round trips of links, and then cuts them.
func congestAndCut(milliseconds float64, from string, to ...string) injector {
	congest := degrade(func(link *measured.Link) { link.Delay += milliseconds / 2 }, from, to...)
	return func(ctx context.Context, l *faults.Lab) (func() error, error) {
		quicken, err := congest(ctx, l)
		if err != nil {
			return nil, err
		}
		if err := faults.Sleep(ctx, congestedFor); err != nil {
			return nil, err
		}
		reconnect, err := l.Cut(faults.CutsOf(from, to))
		return func() error { return errors.Join(quicken(), reconnect()) }, err
	}
}

// forget silently drops the open connections of a data centre, or of all nodes for wan.Any. New ones work as soon as the
// nodes have noticed.
func forget(centre string) injector {
	return func(ctx context.Context, l *faults.Lab) (func() error, error) {
		var cuts []wan.CutRule
		for _, other := range []string{"dc1", "dc2", "dc3"} {
			if other != centre {
				cuts = append(cuts, wan.CutRule{From: centre, To: other, Cut: wan.Drop, BothWays: true})
			}
		}
		reopen, err := l.Cut(cuts)
		if err != nil {
			return nil, err
		}
		err = faults.Sleep(ctx, faults.NetworkUpdateDelay)
		return func() error { return nil }, errors.Join(err, reopen())
	}
}
