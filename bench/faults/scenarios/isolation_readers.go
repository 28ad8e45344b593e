package scenarios

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"

	"vertebra/api/client"
	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

// readPlan tells the readers' process what to send.
type readPlan struct {
	// Addresses lists the nodes of each data centre. The data centres share Rate equally.
	Addresses map[string][]string
	Targets   []readTarget
	Rate      float64
	Seed      uint64
	// Across adds searches, and the results of each data centre.
	Across bool
	// If set, SignedIn identifies the caller, and CA is the file from which tls is loaded.
	SignedIn http.Header
	CA       string
	tls      *tls.Config
}

// send sends the plan's requests until running ends.
func (p readPlan) send(ctx, running context.Context) outcome.Readings {
	all := newRequestTally()
	centres := make([]outcome.CentreReadings, len(p.Addresses))
	rate := p.Rate / float64(len(centres))
	var loops sync.WaitGroup
	for k, name := range slices.Sorted(maps.Keys(p.Addresses)) {
		clients := newIsolationClients(nil, nil)
		defer clients.close()
		clients.unwritten, clients.signedIn = p.Targets, p.SignedIn
		for _, address := range p.Addresses[name] {
			clients.nodes = append(clients.nodes, &faults.Node{HTTP: address, TLS: p.tls})
		}
		centres[k].Centre = name
		seed := p.Seed + 2*uint64(k)
		loops.Go(func() {
			reads := newRequestTally()
			offerInto(running, rate, seed, func(i int) int { return clients.read(ctx, i) }, reads, all)
			centres[k].Reads = reads.summary()
		})
		if p.Across {
			loops.Go(func() {
				centres[k].Searches = offer(running, rate, seed+1, func(i int) int { return clients.search(ctx, i) })
			})
		}
	}
	loops.Wait()
	if !p.Across {
		centres = nil
	}
	return outcome.Readings{RequestSummary: all.summary(), Centres: centres}
}

// IsolationReads is the body of the readers' process, which keeps them out of the run queue of the clients that
// overload. It reads a plan from in, writes an empty line to out, and sends reads until in ends. It then writes its
// Readings as JSON.
func IsolationReads(ctx context.Context, in io.Reader, out io.Writer) error {
	var plan readPlan
	if err := json.NewDecoder(in).Decode(&plan); err != nil {
		return fmt.Errorf("reading the plan: %w", err)
	}
	if len(plan.Addresses) == 0 || len(plan.Targets) == 0 {
		return errors.New("the plan has no nodes or no patients")
	}
	if plan.SignedIn != nil {
		var err error
		if plan.tls, err = client.LoadTLS(plan.CA, "", ""); err != nil {
			return err
		}
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	var reads outcome.Readings
	during(ctx, func() { _, _ = io.Copy(io.Discard, in) }, func(running context.Context) {
		reads = plan.send(ctx, running)
	})
	return json.NewEncoder(out).Encode(reads)
}

// readsBeside has another process send reads for as long as work runs.
func (b *isolationBench) readsBeside(ctx context.Context, work func() error) (reads outcome.Readings, err error) {
	plan := readPlan{
		Addresses: map[string][]string{}, Targets: b.clients.unwritten, Rate: b.run.ReadRate, Seed: b.lab.Config.Seed,
		Across: b.run.Across, SignedIn: b.clients.signedIn, CA: b.lab.ClientsCA(),
	}
	for _, n := range b.clients.nodes {
		plan.Addresses[n.DataCentre] = append(plan.Addresses[n.DataCentre], n.HTTP)
	}
	readers := b.run.Readers(ctx)
	readers.Stderr = os.Stderr
	in, err := readers.StdinPipe()
	if err != nil {
		return reads, err
	}
	pipe, err := readers.StdoutPipe()
	if err != nil {
		return reads, err
	}
	if err := readers.Start(); err != nil {
		return reads, err
	}
	defer func() {
		_ = in.Close() // closed already, unless something has failed
		err = errors.Join(err, readers.Wait())
	}()
	if err := json.NewEncoder(in).Encode(plan); err != nil {
		return reads, err
	}
	out := bufio.NewReader(pipe)
	if _, err := out.ReadString('\n'); err != nil {
		return reads, fmt.Errorf("waiting for the readers: %w", err)
	}
	writes, workErr := b.writesBeside(ctx, work)
	if err := errors.Join(workErr, in.Close()); err != nil {
		return reads, err
	}
	err = json.NewDecoder(out).Decode(&reads)
	for k := range reads.Centres {
		reads.Centres[k].Writes = writes[k]
	}
	return reads, err
}
