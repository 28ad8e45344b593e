package scenarios

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"vertebra/bench/faults"
)

// readPlan tells the readers' process what to send.
type readPlan struct {
	Addresses, Numbers []string
	Rate               float64
	Seed               uint64
}

// IsolationReads is the body of the readers' process, which keeps them out of the run queue of the clients that
// overload. It reads a plan from in, writes an empty line to out, and sends reads until in ends. It then writes a
// RequestSummary as JSON.
func IsolationReads(ctx context.Context, in io.Reader, out io.Writer) error {
	var plan readPlan
	if err := json.NewDecoder(in).Decode(&plan); err != nil {
		return fmt.Errorf("reading the plan: %w", err)
	}
	if len(plan.Addresses) == 0 || len(plan.Numbers) == 0 {
		return errors.New("the plan has no nodes or no patients")
	}
	clients := newIsolationClients(nil, nil)
	defer clients.close()
	clients.numbers = plan.Numbers
	for _, address := range plan.Addresses {
		clients.nodes = append(clients.nodes, &faults.Node{HTTP: address})
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	var reads RequestSummary
	during(ctx, func() { _, _ = io.Copy(io.Discard, in) }, func(running context.Context) {
		reads = offer(running, plan.Rate, plan.Seed, func(i int) int { return clients.read(ctx, i) })
	})
	return json.NewEncoder(out).Encode(reads)
}

// readsBeside has another process send reads for as long as work runs.
func (b *isolationBench) readsBeside(ctx context.Context, work func() error) (reads RequestSummary, err error) {
	plan := readPlan{Numbers: b.clients.numbers, Rate: b.run.ReadRate, Seed: b.lab.Config.Seed}
	for _, n := range b.lab.Nodes {
		plan.Addresses = append(plan.Addresses, n.HTTP)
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
	workErr := work()
	if err := errors.Join(workErr, in.Close()); err != nil {
		return reads, err
	}
	err = json.NewDecoder(out).Decode(&reads)
	return reads, err
}
