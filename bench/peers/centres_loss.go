package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"vertebra/bench/drive"
	"vertebra/lab/launch"
	"vertebra/lab/wan"
)

const (
	// readInterval and writeInterval are the times between the requests of each surviving data centre. A pause of all
	// requests can be that much longer than the longest request.
	readInterval, writeInterval = 5 * time.Millisecond, 50 * time.Millisecond
	// probeTimeout limits each of those requests.
	probeTimeout = 2 * time.Second
	// probeLead is how long the requests run before the loss, so that it also hits some in progress.
	probeLead = time.Second
	// recoveredFor is how long no request may fail before the end, for the service to count as resumed.
	recoveredFor = time.Second
)

// probe is one request around a loss. Its times count from the first request, and sent is its planned arrival.
type probe struct {
	sent, done time.Duration
	err        error
	patient    int
}

// outage is the loss of a data centre or of a link.
type outage struct {
	name string
	// centre is the data centre that some or all others cannot reach. Its own clients are not measured.
	centre     int
	begin, end func() error
}

// frozenCentre returns the loss of a data centre. A frozen server is silent, as a lost data centre is. A killed one
// would reset its connections, which tells the others at once.
func frozenCentre(d deployment, centre int) outage {
	server := d.servers()[centre]
	return outage{
		name: centreName(centre), centre: centre,
		begin: func() error { return signalFamily(server, syscall.SIGSTOP) },
		end:   func() error { return signalFamily(server, syscall.SIGCONT) },
	}
}

// cutLink returns the silent loss of the link between the leaders and the farthest data centre.
func cutLink(d deployment) outage {
	cut := wan.CutRule{From: centreName(bestCentre), To: centreName(farthestCentre), Cut: wan.Stall, BothWays: true}
	return outage{
		name: cut.From + "-" + cut.To, centre: bestCentre,
		begin: func() error { return d.setCuts([]wan.CutRule{cut}) },
		end:   func() error { return d.setCuts(nil) },
	}
}

// measureLoss begins an outage, measures the pauses in the other data centres, and ends it.
func (c *centresRun) measureLoss(ctx context.Context, d deployment, w *centresWorkload, lost outage) ([]loss, error) {
	if err := await(ctx, w.servesEverywhere); err != nil {
		return nil, err
	}
	leaders, err := d.placeLeaders(ctx)
	if err != nil {
		return nil, err
	}
	var losses []loss
	var probing sync.WaitGroup
	probing.Go(func() { losses = w.probeSurvivors(ctx, lost.centre, probeLead+c.loss) })
	// The data centre serves reads until it is lost, so that it holds any leases for which writes must then wait.
	lead, cancel := context.WithTimeout(ctx, probeLead)
	defer cancel()
	drive.Offer(lead, float64(c.rate)/voters, c.seed, func(i int, _ time.Time) {
		_ = w.read(lead, w.sites[lost.centre], i%len(w.patients)) // not measured
	})
	err = lost.begin()
	probing.Wait()
	for i := range losses {
		losses[i].Lost, losses[i].Leaders = lost.name, leaders
		if losses[i].Reads.Failures[errStale.Error()] > 0 {
			err = errors.Join(err, errStale)
		}
	}
	return losses, errors.Join(err, lost.end(), ctx.Err())
}

// signalFamily sends a signal to a server, and then to the processes that it has started.
func signalFamily(server *launch.Process, signal syscall.Signal) error {
	if err := server.Signal(signal); err != nil {
		return err
	}
	for _, pid := range family(server.PID())[1:] {
		_ = syscall.Kill(pid, signal) // it may have exited
	}
	return nil
}

// servesEverywhere returns an error unless every data centre can write and read.
func (w *centresWorkload) servesEverywhere(ctx context.Context) error {
	for centre := range w.sites {
		for _, kind := range []requestKind{kindWrite, kindRead} {
			if err := w.send(ctx, centre, kind, w.random(phaseRecovery, centre, 0)); err != nil {
				return err
			}
		}
	}
	return nil
}

// probeSurvivors sends reads and writes at regular intervals from every data centre except the lost one, for d.
func (w *centresWorkload) probeSurvivors(ctx context.Context, lost int, d time.Duration) (losses []loss) {
	began, before := time.Now(), slices.Clone(w.patients) // no write is in progress
	written := func(p probe) bool { return w.state(p.patient) != before[p.patient] }
	unchanged := func(p probe) bool { return !written(p) }
	measure := func(centre int, send func(context.Context, site, int) error, interval time.Duration, parity int) []probe {
		probes := make([]probe, d/interval)
		var requests sync.WaitGroup
		for i := range probes {
			due := time.Duration(i) * interval
			if drive.WaitUntil(ctx, began.Add(due)) != nil {
				break
			}
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, probeTimeout)
				defer cancel()
				patient := w.random(phaseLoss+lost, centre, 2*i+parity).IntN(len(w.patients))
				err := send(ctx, w.sites[centre], patient)
				probes[i] = probe{due, time.Since(began), err, patient}
			})
		}
		requests.Wait()
		// Requests that succeeded before the loss are the warm-up.
		return slices.DeleteFunc(probes, func(p probe) bool { return p.err == nil && p.done < probeLead })
	}
	losses = make([]loss, len(w.sites))
	var loops sync.WaitGroup
	for centre := range losses {
		if centre != lost {
			l := &losses[centre]
			l.Centre = centreName(centre)
			loops.Go(func() {
				reads := measure(centre, w.read, readInterval, 0)
				l.Reads = pauseOf(reads, d)
				l.UnchangedReads = pauseOf(slices.DeleteFunc(slices.Clone(reads), written), d)
				l.ChangedReads = pauseOf(slices.DeleteFunc(reads, unchanged), d).within(l.Reads)
			})
			loops.Go(func() { l.Writes = pauseOf(measure(centre, w.write, writeInterval, 1), d) })
		}
	}
	loops.Wait()
	return slices.Delete(losses, lost, lost+1)
}

// pauseOf returns the pause of probes that were sent, in order, until end.
//
// If none failed, the pause is the longest that one took. Otherwise it lasts at least from the first failed probe until
// a probe succeeds that follows the last failed one, and until every slow probe has completed. The time between
// successes would not do: it hides a pause of only some shards.
func pauseOf(probes []probe, end time.Duration) pause {
	p := pause{Requests: len(probes), Failures: failures{}}
	var longest, resumed time.Duration
	first, last := -1, -1
	for i, one := range probes {
		if one.err != nil {
			p.Failures.add(one.err)
			last = i
			if first < 0 {
				first = i
			}
			continue
		}
		took := one.done - one.sent
		longest = max(longest, took)
		if took > probeTimeout/2 {
			resumed = max(resumed, one.done)
		}
	}
	if last >= 0 {
		if last == len(probes)-1 || probes[last].sent > end-recoveredFor {
			return p
		}
		next := probes[last+1].done
		for _, one := range probes[last+1:] {
			next = min(next, one.done)
		}
		longest = max(longest, max(resumed, next)-probes[first].sent)
	}
	p.Resumed, p.Seconds = true, longest.Seconds()
	return p
}

// within limits the pause of a few probes to that of all. A failure among the few would otherwise seem to last until the
// next of them was sent.
func (p pause) within(all pause) pause {
	if all.Resumed && (!p.Resumed || p.Seconds > all.Seconds) {
		p.Resumed, p.Seconds = true, all.Seconds
	}
	return p
}
