package control

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/record"
)

// alone returns the control group of a one-server cluster, running without a Node.
func alone(t *testing.T) *Control {
	t.Helper()
	store, err := storage.Open("alone", storage.Options{FS: storage.NewMemFS(), CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	h := shard.NewHost(t.Context(), shard.HostConfig{})
	h.Store = store
	table := shard.NewTable(h)
	table.InitRoutes(1)
	router := requests.NewRouter(table)
	all := jobs.New(router, h, jobs.Config{})
	g := New(h, router, &all, Config{Knows: versions.Newest, Shards: 1, Notices: func() []placement.Problem { return nil }})
	h.SetCluster(&g.Connections, &g.Directory)
	if err := g.Connect(t.Context(), placement.Server{Node: "n1", Incarnation: "a"}, "home", true, nil); err != nil {
		t.Fatal(err)
	}
	r, err := table.Shards()[0].OpenReplica(all.Begin, g)
	if err == nil {
		table.Shards()[0].Attach(r)
		err = r.Join(g.FirstServers(0))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		h.Background.End()
		if err := errors.Join(r.Close(), store.Close()); err != nil {
			t.Error(err)
		}
		h.Background.Wait()
	})
	for !r.Established() || !g.Directory.Load().Stored {
		_ = g.Table.AwaitControl(t.Context())
		_ = g.planner.storeFirst(t.Context()) // succeeds once it leads
	}
	if err := g.registration.register(t.Context()); err != nil {
		t.Fatal(err)
	}
	return g
}

// Admitting a node never lowers the cluster version, even if the node does not go on to register.
func TestAdmissionKeepsTheVersion(t *testing.T) {
	t.Parallel()
	g := alone(t)
	for _, c := range []struct {
		id        string
		supported int
		refused   bool
	}{
		{"n2", versions.Newest, false},
		{"n3", versions.Release4, true},
		{"n1", versions.Newest + 1, true}, // the ID is taken, so its version record must not change
	} {
		candidate := placement.Node{ID: c.id, Incarnation: "x", DataCentre: "d", State: placement.Joining}
		resp, err := g.admitNode(t.Context(), joinRequest{candidate, c.supported})
		if err != nil || (resp.Refused != "") != c.refused {
			t.Errorf("%s: refused %q, %v", c.id, resp.Refused, err)
		}
		if e := g.Directory.Load(); e.Version != versions.Newest || e.NodeVersions["n1"] != versions.Newest {
			t.Errorf("%s: the cluster writes version %d, n1 knows %d", c.id, e.Version, e.NodeVersions["n1"])
		}
	}
}

// A cluster that skips a release keeps its old version, so that no backfill begins, until a node of this build
// registers. From then on the skipped releases are too old, although the other nodes have not been upgraded.
func TestRegistrationExcludesSkippedReleases(t *testing.T) {
	t.Parallel()
	const skipped = versions.Oldest - 1
	g := alone(t)
	others := []struct {
		id            string
		state         placement.State
		before, after int
	}{
		{"n2", placement.Active, skipped, versions.Oldest},
		{"n3", placement.Active, versions.Newest, versions.Newest},
		{"n4", placement.Removed, versions.Release1, versions.Release1},
	}
	for _, n := range others {
		node := func([]byte) ([]byte, error) {
			return placement.EncodeNode(placement.Node{ID: n.id, Incarnation: "x", DataCentre: "d", State: n.state})
		}
		if err := g.records.set(t.Context(), versionKey(n.id), setVersion(n.before)); err != nil {
			t.Fatal(err)
		}
		if err := g.records.set(t.Context(), nodeKey(n.id), node); err != nil {
			t.Fatal(err)
		}
	}
	if got := g.Directory.Version(); got != skipped {
		t.Errorf("before the registration, the cluster version is %d, want %d", got, skipped)
	}
	if err := g.registration.register(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := g.Directory.Version(); got != versions.Oldest {
		t.Errorf("after the registration, the cluster version is %d, want %d", got, versions.Oldest)
	}
	for _, n := range others {
		if got := g.Directory.Load().NodeVersions[n.id]; got != n.after {
			t.Errorf("%s has the version %d, want %d", n.id, got, n.after)
		}
	}
}

// lastOlder registers a node with the oldest version, and returns a function that upgrades it.
func lastOlder(t *testing.T, g *Control) (upgrade func() error) {
	t.Helper()
	raw, err := placement.EncodeNode(placement.Node{ID: "n2", Incarnation: "x", DataCentre: "d", State: placement.Joining})
	if err != nil {
		t.Fatal(err)
	}
	supported := func(version int) error { return g.records.set(t.Context(), versionKey("n2"), setVersion(version)) }
	node := func([]byte) ([]byte, error) { return raw, nil }
	if err := errors.Join(supported(versions.Oldest), g.records.set(t.Context(), nodeKey("n2"), node)); err != nil {
		t.Fatal(err)
	}
	return func() error { return supported(versions.Newest) }
}

// An old node is rejected if the last equally old node is upgraded while its join request is pending.
func TestOldJoinRacesWithLastUpgrade(t *testing.T) {
	t.Parallel()
	g := alone(t)
	upgrade := lastOlder(t, g)
	candidate := placement.Node{ID: "n3", Incarnation: "x", DataCentre: "d", State: placement.Joining}
	queue, line := g.Table.Shards()[0].Queue, nodeKey(candidate.ID).Subject
	if err := queue.Enter(t.Context(), line); err != nil {
		t.Fatal(err)
	}
	refused := make(chan string, 1)
	go func() {
		resp, err := g.admitNode(t.Context(), joinRequest{candidate, versions.Oldest})
		if err != nil {
			resp.Refused = err.Error()
		}
		refused <- resp.Refused
	}()
	for waiting := 0; waiting == 0; runtime.Gosched() {
		waiting = queue.Waiting(line)
	}
	err := upgrade()
	queue.Leave(line)
	if why := <-refused; err != nil || !strings.Contains(why, base.ErrTooOld.Error()) {
		t.Errorf("refused %q; %v", why, err)
	}
	if e := g.Directory.Load(); e.Version != versions.Newest {
		t.Errorf("the cluster writes version %d", e.Version)
	}
}

// A downgraded node is rejected if the last equally old node is upgraded before its transaction commits.
func TestDowngradeRacesWithLastUpgrade(t *testing.T) {
	t.Parallel()
	g := alone(t)
	upgrade := lastOlder(t, g)
	_, err := g.Router.Update(t.Context(), versionKey("n3").Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		err = g.Versions.changeVersion(&m, v, "n3", versions.Oldest)
		return m, errors.Join(err, upgrade())
	})
	if !errors.Is(err, base.ErrTooOld) {
		t.Errorf("it came back: %v", err)
	}
}
