package main

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/lab/launch"
)

const (
	// probeInterval is the time between the reads, and between the writes, of each surviving data centre.
	probeInterval = 20 * time.Millisecond
	// probeTimeout limits each of those requests.
	probeTimeout = 2 * time.Second
	// probeLead is how long the requests run before the loss, so that it also hits some in progress.
	probeLead = time.Second
	// recoveredFor is how long no request may fail before the end, for the service to count as resumed.
	recoveredFor = time.Second
)

// probe is one request around a loss. Its times count from the first request.
type probe struct {
	sent, done time.Duration
	err        error
}

// measureLoss loses a data centre, measures the pauses in the others, and restores it.
func (c *centresRun) measureLoss(ctx context.Context, d deployment, w *centresWorkload, lost int) ([]loss, error) {
	if err := await(ctx, w.servesEverywhere); err != nil {
		return nil, err
	}
	leaders, err := d.placeLeaders(ctx)
	if err != nil {
		return nil, err
	}
	// A frozen server is silent, as a lost data centre is. A killed one would reset its connections, which tells the
	// others at once.
	server := d.servers()[lost]
	var losses []loss
	var probing sync.WaitGroup
	probing.Go(func() { losses = w.probeSurvivors(ctx, lost, probeLead+c.loss) })
	pacing.Sleep(ctx, probeLead)
	err = signalFamily(server, syscall.SIGSTOP)
	probing.Wait()
	for i := range losses {
		losses[i].Leaders = leaders
	}
	return losses, errors.Join(err, signalFamily(server, syscall.SIGCONT), ctx.Err())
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
			if err := w.send(ctx, centre, kind, w.random(phaseRecovery, centre, 0), requestTimeout); err != nil {
				return err
			}
		}
	}
	return nil
}

// probeSurvivors sends reads and writes at regular intervals from every data centre except the lost one, for d.
func (w *centresWorkload) probeSurvivors(ctx context.Context, lost int, d time.Duration) (losses []loss) {
	n := int(d / probeInterval)
	reads, writes := make([][]probe, len(w.sites)), make([][]probe, len(w.sites))
	var survivors []int
	for centre := range w.sites {
		if centre != lost {
			survivors = append(survivors, centre)
			reads[centre], writes[centre] = make([]probe, n), make([]probe, n)
		}
	}
	began := time.Now()
	send := func(centre int, kind requestKind, number int) probe {
		sent := time.Since(began)
		err := w.send(ctx, centre, kind, w.random(phaseLoss+lost, centre, number), probeTimeout)
		return probe{sent, time.Since(began), err}
	}
	var requests sync.WaitGroup
	for i := 0; i < n && ctx.Err() == nil; i++ {
		for _, centre := range survivors {
			requests.Go(func() { reads[centre][i] = send(centre, kindRead, 2*i) })
			requests.Go(func() { writes[centre][i] = send(centre, kindWrite, 2*i+1) })
		}
		pacing.Sleep(ctx, time.Until(began.Add(time.Duration(i+1)*probeInterval)))
	}
	requests.Wait()
	for _, centre := range survivors {
		losses = append(losses, loss{
			Lost: centreName(lost), Centre: centreName(centre),
			Reads: pauseOf(reads[centre], d), Writes: pauseOf(writes[centre], d),
		})
	}
	return losses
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
