package faults

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/lab/wan"
)

// The strengths of the faults that make a node or link sick.
const (
	detourDelay                = 100 * time.Millisecond // each way
	lossyShare                 = 0.05
	flapLasts, flapEvery       = 3 * time.Second, 15 * time.Second
	stutterLasts, stutterEvery = 350 * time.Millisecond, 5 * time.Second
)

// linkFault begins a fault on the links between one node or data centre and some others.
type linkFault func(l *Lab, from string, to []string) (heal func() error, err error)

// stall cuts the links.
func stall(l *Lab, from string, to []string) (heal func() error, err error) {
	return l.Cut(CutsOf(from, to))
}

// flap cuts the links again and again.
func flap(l *Lab, from string, to []string) (heal func() error, err error) {
	return repeat(flapLasts, flapEvery, func() (func() error, error) { return stall(l, from, to) }), nil
}

// degrade returns a fault that adds delay and loss to the links.
func degrade(delay time.Duration, loss float64) linkFault {
	return func(l *Lab, from string, to []string) (heal func() error, err error) {
		extra := new(wan.File)
		for _, other := range to {
			rule := wan.LinkRule{From: from, To: other, Delay: wan.Duration(delay), Loss: loss, BothWays: true}
			extra.Links = append(extra.Links, rule)
		}
		l.networkMu.Lock()
		defer l.networkMu.Unlock()
		l.degraded = append(l.degraded, extra)
		return func() error {
			l.networkMu.Lock()
			defer l.networkMu.Unlock()
			l.degraded = slices.DeleteFunc(l.degraded, func(f *wan.File) bool { return f == extra })
			return l.writeCuts()
		}, l.writeCuts()
	}
}

// withDegraded returns a network file with the delay and loss of some others added to its own.
func withDegraded(file wan.File, degraded []*wan.File) wan.File {
	file.Links = slices.Clone(file.Links)
	for from := range file.Nodes {
		for to := range file.Nodes {
			usual := file.Conditions(from, to)
			sum := usual
			for _, extra := range degraded {
				c := wan.File{Nodes: file.Nodes, Links: extra.Links}.Conditions(from, to)
				sum.Delay += c.Delay
				sum.Loss = max(sum.Loss, c.Loss)
			}
			if sum != usual {
				file.Links = append(file.Links, wan.LinkRule{
					From: from, To: to, Delay: wan.Duration(sum.Delay), Jitter: wan.Duration(sum.Jitter), Loss: sum.Loss,
				})
			}
		}
	}
	return file
}

// centreFault is a fault of the links of a data centre, or of the link between two, as in "dc1-dc2".
type centreFault struct {
	name, target string
	begin        linkFault
	end          func() error
}

func (f *centreFault) String() string { return f.name + " " + f.target }

func (f *centreFault) inject(_ context.Context, l *Lab) (err error) {
	from, to := l.linksOf(f.target)
	f.end, err = f.begin(l, from, to)
	return err
}

func (f *centreFault) heal(context.Context, *Lab) error { return f.end() }

// linksOf returns the ends of the links that a [centreFault] targets. from is empty for any other target.
func (l *Lab) linksOf(target string) (from string, to []string) {
	centres := l.centres()
	if at := slices.Index(centres, target); at >= 0 {
		return target, slices.Delete(centres, at, at+1)
	}
	if a, b, _ := strings.Cut(target, "-"); slices.Contains(centres, a) && slices.Contains(centres, b) {
		return a, []string{b}
	}
	return "", nil
}

// badLinks returns a fault of all the links of a node.
func badLinks(b faultTarget, name string, begin linkFault) fault {
	var heal func() error
	return &nodeFault{b, name, func(l *Lab, n *Node) (err error) {
		heal, err = begin(l, n.MemberID(), []string{wan.Any})
		return err
	}, func(*Node) error { return heal() }}
}

// stutter returns a fault that pauses a node again and again.
func stutter(b faultTarget) fault {
	var stop func() error
	return &nodeFault{b, "stutter", func(_ *Lab, n *Node) error {
		stop = repeat(stutterLasts, stutterEvery, func() (func() error, error) { return n.Resume, n.Pause() })
		return nil
	}, func(*Node) error { return stop() }}
}

// repeat makes a fault last for the first part of each period, until an error occurs or stop is called. stop waits until
// the fault is healed, and returns that error.
func repeat(lasts, period time.Duration, begin func() (heal func() error, err error)) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		for {
			heal, err := begin()
			if err == nil {
				_ = Sleep(ctx, lasts) // cancellation only shortens the fault
				err = heal()
			}
			if err != nil || Sleep(ctx, period-lasts) != nil {
				done <- err
				return
			}
		}
	}()
	return func() error {
		cancel()
		return <-done
	}
}
