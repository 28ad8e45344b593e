package cluster_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// nameRequest renames the patient, or searches for a name. The zero value reads the patient. The response to a read or
// a search is the name in the returned record, or "" if there is none.
type nameRequest struct{ rename, search string }

func stepName(state, input, output any) (bool, any) {
	switch req := input.(nameRequest); {
	case req.rename != "":
		return true, req.rename
	case req.search != "" && req.search != state:
		return output == "", state
	}
	return output == state, state
}

// nameHistory records the requests about the patient "s" on four nodes, one of which lacks the patient's shard.
type nameHistory struct {
	t     *testing.T
	nodes []*cluster.Node
	// inbound holds, by node, the link through which it receives.
	inbound map[string]*Link
	wasCut  atomic.Bool // the current scenario has cut a link, so a read may time out
	leases  bool
	name    string // the last one written
	readers sync.WaitGroup
	clock   atomic.Int64 // orders calls and returns, which may share an instant of simulated time

	mu         sync.Mutex
	operations []porcupine.Operation
}

// checkLinearizable runs a scenario on each node in turn, with read leases and without, and checks the histories.
func checkLinearizable(t *testing.T, scenario func(*nameHistory, *cluster.Node)) {
	t.Parallel()
	for name, leases := range map[string]bool{"with leases": true, "without leases": false} {
		RunSimulated(t, name, func(t *testing.T) {
			h := &nameHistory{t: t, inbound: map[string]*Link{}, leases: leases}
			h.nodes = StartCluster(t, 4, func(c *cluster.Config) {
				c.Shards, c.Voters, c.ReadLeases, c.ElectionTimeout = 4, 3, leases, 2*time.Second
				link := NewLink()
				h.inbound[c.NodeID], c.Network.Peer = link, inboundListener{c.Network.Peer, link}
				WrapDialled(c, func(conn net.Conn, _ string) net.Conn { return inboundConn{link.Wrap(conn), conn} })
			})
			Settle(t, h.nodes[0])
			h.rename()
			for _, n := range h.nodes {
				h.warm(n)
				h.wasCut.Store(false)
				scenario(h, n)
				h.readers.Wait()
			}
			if !porcupine.CheckOperations(porcupine.Model{Init: func() any { return "" }, Step: stepName}, h.operations) {
				t.Error("the history is not linearizable")
				for _, op := range h.operations {
					t.Logf("%d to %d: %+v returned %q", op.Call, op.Return, op.Input, op.Output)
				}
			}
		})
	}
}

// inboundConn is a connection whose writes bypass its link.
type inboundConn struct {
	net.Conn
	direct net.Conn
}

func (c inboundConn) Write(p []byte) (int, error) { return c.direct.Write(p) }

type inboundListener struct {
	net.Listener
	link *Link
}

func (l inboundListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return inboundConn{l.link.Wrap(conn), conn}, nil
}

func (h *nameHistory) add(req nameRequest, called int64, resp string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	op := porcupine.Operation{Input: req, Call: called, Output: resp, Return: h.clock.Add(1)}
	h.operations = append(h.operations, op)
}

func leadsPatient(n *cluster.Node) bool { return n.Table().ShardOf("s").LocalLeader() != nil }

// rename writes a new name at the leader.
func (h *nameHistory) rename() {
	var leader int
	Until(h.t, "the shard has a leader", func() bool {
		leader = slices.IndexFunc(h.nodes, leadsPatient)
		return leader >= 0
	})
	called := h.clock.Add(1)
	h.name = fmt.Sprint("name", called)
	Update(h.t, h.nodes[leader], "s", record.RequestID{}, Put("s", h.name, "leeds"))
	h.add(nameRequest{rename: h.name}, called, "")
}

// startReaders starts a read and a search for the last name.
func (h *nameHistory) startReaders(n *cluster.Node) {
	for _, req := range []nameRequest{{}, {search: h.name}} {
		h.readers.Go(func() {
			called := h.clock.Add(1)
			if name, err := h.read(n, req); err == nil {
				h.add(req, called, name)
			} else if !errors.Is(err, base.ErrUnavailable) || !h.wasCut.Load() {
				h.t.Errorf("%+v on %s: %v", req, n.Identity().Node, err)
			}
		})
	}
}

func (h *nameHistory) read(n *cluster.Node, req nameRequest) (name string, err error) {
	ctx := prefetch.With(h.t.Context(), patientHint)
	var view *cluster.View
	if req.search == "" {
		view, err = n.View(ctx, "s", base.Freshness{})
	} else {
		var found requests.SearchResult
		found, err = n.Search(ctx, nameQuery(h.t, req.search), base.Freshness{})
		if err != nil || len(found.Matches) == 0 {
			return "", err
		}
		view, err = n.ViewAtSearch(ctx, found, "s")
	}
	if err != nil {
		return "", err
	}
	defer view.Close()
	rec, _, err := view.Get(PatientKey("s"))
	name, _, _ = strings.Cut(string(rec.Body), "|")
	return name, err
}

// warm reads on a node until its replica has a lease, if it can have one.
func (h *nameHistory) warm(n *cluster.Node) {
	Until(h.t, "the node has a lease", func() bool {
		Pause(h.t, shard.RefreshInterval)
		h.startReaders(n)
		h.readers.Wait()
		r := n.Table().ShardOf("s").Local()
		return !h.leases || r == nil || r.Lease.ValidAt(time.Now())
	})
}

// The response to a follower's round is delayed until after a write has been acknowledged and more reads have begun.
func TestLinearizableWithDelayedRounds(t *testing.T) {
	checkLinearizable(t, func(h *nameHistory, n *cluster.Node) {
		r, link := n.Table().ShardOf("s").Local(), h.inbound[n.Identity().Node]
		if leadsPatient(n) {
			return
		}
		h.wasCut.Store(true)
		link.SetCut(true)
		if r != nil {
			defer r.StallApply()() // the write arrives with the response, and must not hide a stale read
			r.RefreshAsync()       // a leased read sends no round
		}
		h.startReaders(n)
		Pause(h.t, 10*time.Millisecond)
		h.rename()
		h.startReaders(n)
		Pause(h.t, 10*time.Millisecond)
		link.SetCut(false)
		Pause(h.t, 10*time.Millisecond)
	})
}

// The patient is renamed at various times after a search began. The search must return a record with the name that it
// asked for, or nothing.
func TestLinearizableWithWritesDuringSearches(t *testing.T) {
	checkLinearizable(t, func(h *nameHistory, n *cluster.Node) {
		for _, delay := range []time.Duration{0, 200 * time.Microsecond, 10 * time.Millisecond} {
			h.startReaders(n)
			Pause(h.t, delay)
			h.rename()
			h.startReaders(n)
			h.readers.Wait()
		}
	})
}
