package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api/services/mailboxes"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/lab/testenv"
)

// TestWritesOfAMergedPatientHaveOneOrder sends each pair of writes that can conflict through two data centres: at seeded
// offsets, with one overtaking the other before each of its transactions, and with one cut off there. The statuses and
// the final state must be those of a serial order. Every trial has a patient of its own.
func TestWritesOfAMergedPatientHaveOneOrder(t *testing.T) {
	testenv.RequireLong(t) // package ordering has a quick model of the same conflicts
	clustertest.Simulate(t, func(t *testing.T) {
		w := newRaceWorld(t)
		var running sync.WaitGroup
		for _, set := range conflictSets() {
			for i, a := range set.writes {
				running.Go(func() { w.checkAlone(set, a) })
				for k, b := range slices.Concat(set.writes[i+1:], set.events) {
					running.Go(func() { w.checkPair(set, a, b, rand.New(rand.NewPCG(uint64(i), uint64(k)))) })
				}
			}
		}
		running.Wait()
		w.checkContention()
	})
}

// raceWorld is a cluster with one node in each of three data centres.
type raceWorld struct {
	t        *testing.T
	centres  []clinicalRig
	patients atomic.Int64
	// hooks maps an X-Request-ID to its value for beforeUpdateKey.
	hooks sync.Map
}

// raceFollowUpTime is the time in which work that no client waits for must finish.
const raceFollowUpTime = 8 * time.Second

func newRaceWorld(t *testing.T) *raceWorld {
	w := &raceWorld{t: t}
	for _, s := range newSpines(t, 3, clustertest.NewCentres(t, 3).Configure) {
		w.addCentre(s)
	}
	(&secretWorld{spine: w.centres[0].spine}).register()
	w.centres[0].change(string(mailboxes.RegistrySubject("B86016GP")), practiceMailbox("B86016GP"))
	clustertest.Pause(t, 2*time.Second) // permissions may be a second old
	return w
}

// addCentre adds a node, whose requests then run their hooks.
func (w *raceWorld) addCentre(s *spine) {
	s.await("the cluster's version", func() bool { return s.Writes(versions.Newest) })
	handler := s.handler
	s.handler = http.HandlerFunc(func(resp http.ResponseWriter, req *http.Request) {
		hook, _ := w.hooks.Load(req.Header.Get("X-Request-ID"))
		handler.ServeHTTP(resp, req.WithContext(context.WithValue(req.Context(), beforeUpdateKey{}, hook)))
	})
	w.centres = append(w.centres, clinicalRig{spine: s})
}

// trial is a merged patient with the records that a conflictSet prepares.
type trial struct {
	clinicalRig
	world *raceWorld
	set   conflictSet
	// merged and survivor are the NHS numbers, and id is that of a prepared record.
	merged, survivor, id string
}

func (w *raceWorld) newTrial(set conflictSet) *trial {
	i := 100 + 2*int(w.patients.Add(1))
	merged, survivor := someoneAt(i), someoneAt(i+1)
	p := &trial{clinicalRig: w.centres[0], world: w, set: set, merged: merged.number, survivor: survivor.number}
	p.load(merged.plain(), survivor.plain())
	if set.prepare != nil {
		set.prepare(p)
	}
	p.load(merged.line("U", "", `"supersededBy":"`+p.survivor+`"`))
	return p
}

// sender returns the function that sends a write to a data centre, always with the same request ID. If set, before runs
// before each of the request's transactions, which it counts from 1.
func (p *trial) sender(write raceWrite, centre int, before func(transaction int) error) func() (status int) {
	req, id := write.request(p), uuid.NewString()
	if before != nil {
		var count atomic.Int64
		p.world.hooks.Store(id, func() error { return before(int(count.Add(1))) })
	}
	headers := slices.Concat(req.headers, []string{"X-Request-ID", id})
	return func() int {
		return p.world.centres[centre].send(req.as, req.method, req.url, req.body, headers...).Code
	}
}

// state describes what clients can read under both numbers.
func (p *trial) state() string { return p.set.read(p, p.merged) + " / " + p.set.read(p, p.survivor) }

// finalState is like state, once the follow-up work has had its time.
func (p *trial) finalState() string {
	clustertest.Pause(p.world.t, raceFollowUpTime)
	return p.state()
}

// cutOffAt returns the hook of a request that stops for good before one of its transactions.
func cutOffAt(first int) func(int) error {
	return func(transaction int) error {
		if transaction >= first {
			return context.Canceled
		}
		return nil
	}
}

// sendCounting sends a write, and also returns the number of its transactions.
func (p *trial) sendCounting(write raceWrite, centre int) (status, transactions int) {
	var count atomic.Int64
	status = p.sender(write, centre, func(int) error {
		count.Add(1)
		return nil
	})()
	return status, int(count.Load())
}

// checkAlone checks that a write which is cut off finishes or changes nothing, and that a retry after an unmerge changes
// nothing.
func (w *raceWorld) checkAlone(set conflictSet, write raceWrite) {
	p := w.newTrial(set)
	before := p.state()
	status, transactions := p.sendCounting(write, 1)
	after := p.state()
	if status >= 300 || transactions == 0 {
		w.t.Errorf("%s: status %d after %d transactions", write.name, status, transactions)
	}
	var running sync.WaitGroup
	defer running.Wait()
	for at := 2; at <= transactions; at++ {
		running.Go(func() {
			p := w.newTrial(set)
			p.sender(write, 1, cutOffAt(at))()
			if got := p.finalState(); got != before && got != after {
				w.t.Errorf("%s, cut off at transaction %d: %s, want %s or %s", write.name, at, got, before, after)
			}
		})
	}
	p = w.newTrial(set)
	send := p.sender(write, 1, nil)
	send()
	p.sender(unmergeEvent(), 0, nil)()
	want := p.state()
	send()
	if got := p.state(); got != want {
		w.t.Errorf("%s, repeated after an unmerge: %s, want %s", write.name, got, want)
	}
}

// raceResult holds the statuses of two writes, and the state that they leave.
type raceResult struct {
	statuses [2]int
	state    string
}

// checkPair compares concurrent runs of two writes with their serial orders.
func (w *raceWorld) checkPair(set conflictSet, a, b raceWrite, rng *rand.Rand) {
	writes := [2]raceWrite{a, b}
	var serial [2]raceResult
	var transactions [2]int
	for first := range writes {
		p, result, second := w.newTrial(set), &serial[first], 1-first
		sendSecond := p.sender(writes[second], 1+second, nil)
		result.statuses[first], transactions[first] = p.sendCounting(writes[first], 1+first)
		result.statuses[second] = sendSecond()
		result.state = p.finalState()
	}
	var running sync.WaitGroup
	defer running.Wait()
	try := func(how string, run func(p *trial, statuses *[2]int)) {
		running.Go(func() {
			p, got := w.newTrial(set), raceResult{}
			run(p, &got.statuses)
			got.state = p.finalState()
			if !slices.Contains(serial[:], got) {
				w.t.Errorf("%s and %s, %s: %v, want one of %v", a.name, b.name, how, got, serial)
			}
		})
	}
	for range testenv.Size(1, 4) {
		delays := [2]int{rng.IntN(60), rng.IntN(60)}
		try(fmt.Sprintf("after %d ms", delays), func(p *trial, statuses *[2]int) {
			var clients sync.WaitGroup
			for i, send := range [...]func() int{p.sender(a, 1, nil), p.sender(b, 2, nil)} {
				clients.Go(func() {
					clustertest.Pause(w.t, time.Duration(delays[i])*time.Millisecond)
					statuses[i] = send()
				})
			}
			clients.Wait()
		})
	}
	for at := 1; at <= transactions[0]; at++ {
		try(fmt.Sprint("overtaking at transaction ", at), func(p *trial, statuses *[2]int) {
			sendSecond := p.sender(b, 2, nil)
			var overtaken atomic.Bool
			statuses[0] = p.sender(a, 1, func(transaction int) error {
				if transaction == at {
					overtaken.Store(true)
					statuses[1] = sendSecond()
				}
				return nil
			})()
			if !overtaken.Load() {
				statuses[1] = sendSecond()
			}
		})
	}
}

// checkContention checks that writes which keep arriving under both numbers, in every data centre, all succeed.
func (w *raceWorld) checkContention() {
	p := w.newTrial(conflictSet{})
	var clients sync.WaitGroup
	for _, centre := range w.centres {
		for _, n := range [...]string{p.merged, p.survivor} {
			clients.Go(func() {
				for range 2 {
					if resp := centre.ask("app:lab", "POST", labPath, labDocument(n, uuid.NewString())); resp.Code != 200 {
						w.t.Errorf("a result among many: %d %s", resp.Code, resp.Body)
					}
				}
			})
		}
	}
	clients.Wait()
}
