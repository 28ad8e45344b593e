package scenarios

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"vertebra/api/client"
	"vertebra/bench/call"
	"vertebra/bench/faults"
	measured "vertebra/bench/outcome"
	"vertebra/bench/profile"
	"vertebra/lab/wan"
)

// detourWriteRate is the writes per second to the healthy node.
const detourWriteRate = 10

// detourFault is a fault that one healthy node must go around. It runs with TLS and users' tokens.
type detourFault struct {
	kind string
	// healthy is the index of the node that gets the requests, and nodes the smallest cluster that has the fault.
	healthy, nodes int
	begin          injector
}

// detourFaults lists those faults. The nodes n1 and n4 are neighbours in dc1, which leads, and n3 and n6 in dc3.
func detourFaults() []detourFault {
	const n1, n3, n4, n6 = 0, 2, 3, 5
	cut := func(from string, to ...string) injector {
		return func(_ context.Context, l *faults.Lab) (func() error, error) { return l.Cut(faults.CutsOf(from, to)) }
	}
	pause := func(i int) injector {
		return func(_ context.Context, l *faults.Lab) (func() error, error) {
			return l.Nodes[i].Resume, l.Nodes[i].Pause()
		}
	}
	return []detourFault{
		{"centre-link", n3, 3, cut("dc1", "dc3")},
		{"leader-link", n3, 6, cut("n3", "n4")},
		{"neighbour-stranded", n3, 6, cut("n6", "dc1", "dc2")},
		{"leader-stranded", n1, 6, cut("n4", "dc2", "dc3")},
		{"neighbour-slow", n3, 6, func(_ context.Context, l *faults.Lab) (func() error, error) {
			slow := []measured.Link{{From: "n6", To: wan.Any, Delay: 150}, {From: wan.Any, To: "n6", Delay: 150}}
			return func() error { return l.SetLinks(ThreeCentres()) }, l.SetLinks(append(ThreeCentres(), slow...))
		}},
		{"neighbour-paused", n3, 6, pause(n6)},
		{"leader-paused", n1, 6, pause(n4)},
		{"neighbour-link", n3, 6, cut("n3", "n6")},
		{"neighbour-killed", n3, 6, func(_ context.Context, l *faults.Lab) (func() error, error) {
			l.Nodes[n6].Kill()
			return func() error { return nil }, nil
		}},
		{"centre-lost", n3, 3, cut("dc1", "dc2", "dc3")},
		{"link-congested", n3, 3, congestAndCut(1000, "dc1", "dc3")},
		{"centre-congested", n3, 3, congestAndCut(500, "dc1", "dc2", "dc3")},
		{"link-lossy", n3, 3, lossy("dc1", "dc3")},
		{"centre-lossy", n3, 3, lossy("dc1", "dc2", "dc3")},
		{"centre-forgotten", n3, 3, forget("dc3")},
		{"all-forgotten", n3, 3, forget(wan.Any)},
	}
}

// detourFaultOf returns the fault of a kind, or nil.
func detourFaultOf(kind string) *detourFault {
	for _, f := range detourFaults() {
		if f.kind == kind {
			return &f
		}
	}
	return nil
}

// IsolationNodes returns the number of nodes that a kind of work or fault needs.
func IsolationNodes(kind string) int {
	if f := detourFaultOf(kind); f != nil {
		return f.nodes
	}
	return 1
}

// inject keeps the fault up for the length of the run.
func (f detourFault) inject(b *isolationBench, ctx context.Context) (int, error) {
	heal, err := f.begin(ctx, b.lab)
	if err != nil {
		return 0, err
	}
	err = faults.Sleep(ctx, b.run.For)
	return 1, errors.Join(err, heal())
}

// signIn registers a loader and a healthcare worker, and returns the headers of the worker's requests.
func (b *isolationBench) signIn(ctx context.Context) (http.Header, error) {
	n := b.lab.Nodes[0]
	callers, err := profile.New()
	if err != nil {
		return nil, err
	}
	err = callers.Register(ctx, func(ctx context.Context, method, path string, body any) error {
		return n.CallAdmin(ctx, faults.AdminTimeout, method, "/admin/v1/"+path, body, func(*json.Decoder) error { return nil })
	})
	if err != nil {
		return nil, err
	}
	sessions, err := callers.SignIn(ctx, client.Config{Endpoints: []string{"https://" + n.HTTP}, TLS: n.TLS, DisableDiscovery: true})
	if err != nil {
		return nil, err
	}
	defer sessions.Close()
	n.LoadToken, err = sessions.Token(ctx, call.Provider)
	if err != nil {
		return nil, err
	}
	token, err := sessions.Token(ctx, call.Worker)
	return http.Header{"Authorization": {"Bearer " + token}, "Nhsd-Session-Urid": {profile.RoleID}}, err
}

// detourFigures returns what the healthy node's clients saw.
func (t IsolationTurn) detourFigures() []isolationFigure {
	before, during := t.Alone.Centres[0], t.Beside.Centres[0]
	return []isolationFigure{
		{"longest read or search before, ms", faults.Milliseconds(max(before.Reads.Max, before.Searches.Max)), false},
		{"longest write before, ms", faults.Milliseconds(before.Writes.Max), false},
		{"longest read or search, ms", faults.Milliseconds(max(during.Reads.Max, during.Searches.Max)), false},
		{"longest write, ms", faults.Milliseconds(during.Writes.Max), false},
		{"failed reads and searches", float64(t.failedReads()), true},
		{"failed writes", float64(t.failedDetourWrites()), true},
	}
}

func (t IsolationTurn) failedDetourWrites() int {
	if detourFaultOf(t.Kind) == nil {
		return 0
	}
	return t.Alone.Centres[0].Writes.Unserved() + t.Beside.Centres[0].Writes.Unserved()
}
