package system

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/slowlog"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// fakeCluster implements ClusterOperator with the real planner and raft groups that complete each step instantly.
// Unless it is frozen, every status request advances time by ten seconds and performs one step.
type fakeCluster struct {
	mu        sync.Mutex
	placement placement.Placement
	nodes     []placement.Node
	groups    map[placement.ShardID]*placement.Group
	now       time.Time
	frozen    bool
	voters    int                  // as set by an operator
	fails     error                // returned by every call
	compared  []cluster.Comparison // the results of a comparison
	breaks    error                // the error that ends a comparison
	requests  []string             // the mutating calls received
}

func newFakeCluster(t *testing.T, shards int, centres ...string) *fakeCluster {
	f := &fakeCluster{now: time.Date(2026, 11, 20, 3, 0, 0, 0, time.UTC), groups: map[placement.ShardID]*placement.Group{}}
	for i, centre := range centres {
		f.join(fmt.Sprintf("n%d", i+1), centre, placement.Active)
	}
	layout := []placement.Shard{{ID: 0, Low: record.Slots, High: record.Slots, Everywhere: true}}
	for i := range shards {
		layout = append(layout, placement.Shard{ID: placement.ShardID(i + 1), Low: uint16(i * record.Slots / shards), High: uint16((i+1)*record.Slots/shards - 1)})
	}
	var err error
	if f.placement, err = placement.Initial(f.nodes, layout, f.settings()); err != nil {
		t.Fatal(err)
	}
	for _, s := range f.placement.Shards {
		g := &placement.Group{Shard: s.ID, Index: 1, Servers: f.placement.ReplicasOf(s.ID)}
		for _, r := range g.Servers {
			g.Holding = append(g.Holding, r.Server)
			if r.Server.Node == f.placement.Leader(s.ID) {
				g.Leader = r.Server
			}
		}
		f.groups[s.ID] = g
	}
	return f
}

func (f *fakeCluster) settings() placement.Settings {
	return placement.Settings{Voters: cmp.Or(f.voters, min(len(f.nodes), 3))}
}

func (f *fakeCluster) join(id, centre string, state placement.State) {
	f.nodes = append(f.nodes, placement.Node{
		ID: id, Incarnation: "a", DataCentre: centre, State: state, Since: f.now, Version: "v1.2",
		Addresses: placement.Addresses{HTTP: id + ":8080", GRPC: id + ":9090", Peer: id + ":7080", Gossip: id + ":7946"},
		Load:      placement.Load{WritesPerSecond: 100, ReadsPerSecond: 2500, CPU: 0.37, DiskUsedBytes: 3 << 30, DiskFreeBytes: 90 << 30},
	})
}

func (f *fakeCluster) node(id string) (*placement.Node, error) {
	i := slices.IndexFunc(f.nodes, func(n placement.Node) bool { return n.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("%w: %s", base.ErrNoSuchNode, id)
	}
	return &f.nodes[i], nil
}

// enter locks f.mu, records the call, and returns an error if the call should fail.
func (f *fakeCluster) enter(ctx context.Context, call string) error {
	f.mu.Lock()
	if call != "" {
		f.requests = append(f.requests, call)
	}
	return cmp.Or(ctx.Err(), f.fails)
}

func (f *fakeCluster) Status(ctx context.Context) (placement.Status, error) {
	defer f.mu.Unlock()
	if err := f.enter(ctx, ""); err != nil {
		return placement.Status{}, err
	}
	if !f.frozen {
		f.now = f.now.Add(10 * time.Second)
		f.round()
	}
	s := placement.Describe(f.placement, f.nodes, f.reported(), f.settings(), f.now)
	s.From = f.nodes[0].ID
	return s, nil
}

func (f *fakeCluster) SplitShard(ctx context.Context, id placement.ShardID) (split placement.Split, err error) {
	defer f.mu.Unlock()
	if err := f.enter(ctx, fmt.Sprint("split ", id)); err != nil {
		return split, err
	}
	if f.placement, split, err = f.placement.WithSplit(id, "asked for", f.now); err != nil {
		return split, &base.RefusedError{Reason: err.Error()}
	}
	return split, nil
}

func (f *fakeCluster) MergeShards(ctx context.Context, a, b placement.ShardID) (merge placement.Merge, err error) {
	defer f.mu.Unlock()
	if err := f.enter(ctx, fmt.Sprint("merge ", a, b)); err != nil {
		return merge, err
	}
	merge = placement.Merge{Shard: b, Into: a, Started: f.now}
	if f.placement, err = f.placement.WithMerge(merge); err != nil {
		return merge, &base.RefusedError{Reason: err.Error()}
	}
	return merge, nil
}

func (f *fakeCluster) SetAutoSplit(ctx context.Context, on bool) error {
	defer f.mu.Unlock()
	return f.enter(ctx, fmt.Sprint("auto-split ", on))
}

func (f *fakeCluster) CheckMajority() error { return nil }

func (f *fakeCluster) Finalise(context.Context) (int, error) { return versions.Release4, nil }

func (f *fakeCluster) ChangeCentres(ctx context.Context, intent placement.Intent) error {
	defer f.mu.Unlock()
	call := fmt.Sprintf("%s dc=%s read-only=%v window=%v", intent.Verb, intent.DataCentre, intent.ReadOnly, intent.Window)
	if err := f.enter(ctx, call); err != nil {
		return err
	}
	states := map[string]placement.State{"add": placement.Active, "drain": placement.Draining, "remove": placement.Removed}
	for i, n := range f.nodes {
		if n.DataCentre == intent.DataCentre {
			f.nodes[i].State = states[intent.Verb]
		}
	}
	return nil
}

func (f *fakeCluster) SetReplicas(ctx context.Context, voters int, force bool) error {
	defer f.mu.Unlock()
	f.voters = voters
	return f.enter(ctx, fmt.Sprint("replicas ", voters, force))
}

func (f *fakeCluster) reported() (groups []placement.Group) {
	for _, g := range f.groups {
		groups = append(groups, *g)
	}
	return groups
}

func (f *fakeCluster) Explain(ctx context.Context, subject record.Subject) (placement.Route, error) {
	defer f.mu.Unlock()
	if err := f.enter(ctx, ""); err != nil {
		return placement.Route{}, err
	}
	r, ok := placement.Explain(f.placement, f.nodes, f.reported(), uint16(subject.Slot()), f.nodes[0].ID)
	if !ok {
		return r, base.ErrNoSuchShard
	}
	return r, nil
}

func (f *fakeCluster) setState(id string, from []placement.State, to placement.State) error {
	n, err := f.node(id)
	if err != nil {
		return err
	}
	if !slices.Contains(from, n.State) {
		return &base.RefusedError{Reason: fmt.Sprintf("%s is %s", id, n.State)}
	}
	n.State, n.Since = to, f.now
	return nil
}

func (f *fakeCluster) AddNode(ctx context.Context, id string) error {
	defer f.mu.Unlock()
	if err := f.enter(ctx, "add "+id); err != nil {
		return err
	}
	return f.setState(id, []placement.State{placement.Joining, placement.Draining, placement.Active}, placement.Active)
}

func (f *fakeCluster) DrainNode(ctx context.Context, id string) error {
	defer f.mu.Unlock()
	if err := f.enter(ctx, "drain "+id); err != nil {
		return err
	}
	return f.setState(id, []placement.State{placement.Active, placement.Draining}, placement.Draining)
}

func (f *fakeCluster) Preview(placement.Intent) (placement.Forecast, error) {
	return placement.Forecast{}, nil
}

func (f *fakeCluster) RemoveNode(ctx context.Context, id string, lost bool) error {
	defer f.mu.Unlock()
	if err := f.enter(ctx, fmt.Sprintf("remove %s lost=%v", id, lost)); err != nil {
		return err
	}
	n, err := f.node(id)
	if err != nil {
		return err
	}
	held := placement.Describe(f.placement, f.nodes, f.reported(), f.settings(), f.now).ShardsToDrain(id)
	switch {
	case lost && !n.Down:
		return &base.RefusedError{Reason: id + " was heard from a moment ago"}
	case !lost && len(held) > 0:
		return &base.RefusedError{Reason: fmt.Sprintf("%s holds %d shards: drain it first", id, len(held))}
	}
	n.State, n.Since = placement.Removed, f.now
	return nil
}

func (f *fakeCluster) MoveReplica(ctx context.Context, shard placement.ShardID, from, to string) (placement.Move, error) {
	defer f.mu.Unlock()
	if err := f.enter(ctx, fmt.Sprintf("move %d %s %s", shard, from, to)); err != nil {
		return placement.Move{}, err
	}
	if _, known := f.placement.Shard(shard); !known {
		return placement.Move{}, fmt.Errorf("%w: %d", base.ErrNoSuchShard, shard)
	}
	if _, under := f.placement.MoveOf(shard); under {
		return placement.Move{}, &base.RefusedError{Reason: "another move of the shard is under way"}
	}
	m := placement.Move{ID: f.placement.NextMove, Shard: shard, Reason: "asked for", Started: f.now}
	if to != "" {
		n, err := f.node(to)
		if err != nil {
			return m, err
		}
		m.Add, m.As = n.Server(), placement.Voter
	}
	if from != "" {
		n, err := f.node(from)
		if err != nil {
			return m, err
		}
		m.Remove = n.Server()
	}
	f.placement.NextMove++
	f.placement.Moves = append(f.placement.Moves, m)
	return m, nil
}

func (f *fakeCluster) CancelMove(ctx context.Context, shard placement.ShardID) (placement.Move, error) {
	defer f.mu.Unlock()
	if err := f.enter(ctx, fmt.Sprintf("cancel %d", shard)); err != nil {
		return placement.Move{}, err
	}
	m, under := f.placement.MoveOf(shard)
	if !under {
		return m, &base.RefusedError{Reason: "the shard has no move"}
	}
	f.placement.Moves = slices.DeleteFunc(f.placement.Moves, func(one placement.Move) bool { return one == m })
	return m, nil
}

func (f *fakeCluster) TransferLeader(ctx context.Context, shard placement.ShardID, to string) error {
	defer f.mu.Unlock()
	if err := f.enter(ctx, fmt.Sprintf("transfer %d %s", shard, to)); err != nil {
		return err
	}
	g := f.groups[shard]
	if g == nil {
		return fmt.Errorf("%w: %d", base.ErrNoSuchShard, shard)
	}
	for _, r := range g.Servers {
		if r.Server.Node == to && r.Role == placement.Voter {
			g.Leader = r.Server
			return nil
		}
	}
	return &base.RefusedError{Reason: fmt.Sprintf("%s does not vote for shard %d", to, shard)}
}

func (f *fakeCluster) CompareReplicas(ctx context.Context, report func(cluster.Comparison)) error {
	defer f.mu.Unlock()
	if err := f.enter(ctx, "check"); err != nil {
		return err
	}
	for _, c := range f.compared {
		report(c)
	}
	return cmp.Or(ctx.Err(), f.breaks)
}

// round plans and carries out one step of each move, as leaders would.
func (f *fakeCluster) round() {
	for _, split := range f.placement.Splits {
		if g := f.groups[split.Shard]; g.SplitWaits == "" {
			g.SplitWaits = "the replica on n2 is not ready"
			continue
		}
		s, _ := f.placement.Shard(split.Shard)
		middle, born := (s.Low+s.High+1)/2, *f.groups[s.ID]
		f.placement, _ = f.placement.ObserveSlots([]placement.Shard{
			{ID: s.ID, Generation: s.Generation + 1, Low: s.Low, High: middle - 1}, {ID: split.New, Generation: s.Generation + 1, Low: middle, High: s.High},
		})
		born.Shard, born.Servers, born.Holding = split.New, f.placement.ReplicasOf(split.New), slices.Clone(born.Holding)
		f.groups[split.New] = &born
	}
	for _, merge := range f.placement.Merges {
		if g := f.groups[merge.Shard]; !strings.Contains(g.SplitWaits, "replicas") {
			g.SplitWaits = "the replicas on n2 are not ready"
			continue
		}
		ends, _ := f.placement.Shard(merge.Shard)
		s, _ := f.placement.Shard(merge.Into)
		s.Generation, s.Low, s.High = max(s.Generation, ends.Generation)+1, min(s.Low, ends.Low), max(s.High, ends.High)
		f.placement, _ = f.placement.ObserveSlots([]placement.Shard{s})
		delete(f.groups, ends.ID)
	}
	f.placement = placement.Plan(f.placement, f.nodes, f.settings(), f.now).Placement
	for _, m := range slices.Clone(f.placement.Moves) {
		g := f.groups[m.Shard]
		f.step(g, m.Next(*g, f.nodes))
		f.placement, _ = f.placement.Observe(*g, f.nodes)
	}
}

func (f *fakeCluster) step(g *placement.Group, step placement.Step) {
	set := func(role placement.Role) {
		g.Index++
		g.Servers = slices.DeleteFunc(slices.Clone(g.Servers), func(r placement.Replica) bool { return r.Server == step.Server })
		if role != "" {
			g.Servers = append(g.Servers, placement.Replica{Shard: g.Shard, Server: step.Server, Role: role})
		}
		slices.SortFunc(g.Servers, func(a, b placement.Replica) int {
			return cmp.Or(-cmp.Compare(a.Role, b.Role), cmp.Compare(a.Server.Node, b.Server.Node))
		})
	}
	switch step.Kind {
	case placement.AddLearner:
		set(placement.Learner)
		g.Holding = append(g.Holding, step.Server)
	case placement.CatchUp:
		g.CaughtUp = append(g.CaughtUp, step.Server)
	case placement.Promote:
		set(placement.Voter)
	case placement.Demote:
		set(placement.Learner)
	case placement.Remove:
		set("")
	case placement.Release:
		g.Holding = slices.DeleteFunc(g.Holding, func(s placement.Server) bool { return s == step.Server })
	case placement.HandOver:
		f.elect(g, step.Server)
	}
}

// elect gives the group a leader other than but.
func (f *fakeCluster) elect(g *placement.Group, but placement.Server) {
	g.Leader = placement.Server{}
	for _, r := range g.Servers {
		n, _ := f.node(r.Server.Node)
		if r.Role == placement.Voter && r.Server != but && r.Server == n.Server() && !n.Down {
			g.Leader = r.Server
			return
		}
	}
}

// happen applies an event line from a transcript.
func (f *fakeCluster) happen(t *testing.T, event string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	words := strings.Fields(event)
	n := &placement.Node{}
	if len(words) > 1 {
		if found, err := f.node(words[1]); err == nil {
			n = found
		}
	}
	switch words[0] {
	case "down":
		*n, _ = n.WithLiveness(true, f.now)
		for _, g := range f.groups {
			if g.Leader == n.Server() {
				f.elect(g, n.Server())
			}
		}
	case "up":
		*n, _ = n.WithLiveness(false, f.now)
	case "wiped":
		n.Incarnation += "b"
	case "full":
		n.Load.ReadOnly = true
	case "join":
		f.join(words[1], words[2], placement.Joining)
	case "freeze":
		f.frozen = true
	case "rest":
		for range 200 {
			f.round()
		}
	case "fails":
		f.fails = fmt.Errorf("%s", strings.Join(words[1:], " "))
	case "compared":
		f.compared = append(f.compared, fakeComparison(words[1:]))
	case "breaks":
		f.breaks = fmt.Errorf("%s", strings.Join(words[1:], " "))
	default:
		t.Fatalf("nothing happens by %q", event)
	}
}

// fakeComparison parses "SHARD AT SLOTS differ|error|same TEXT".
func fakeComparison(words []string) cluster.Comparison {
	var c cluster.Comparison
	for i, into := range []any{&c.Shard, &c.At, &c.Slots} {
		_, _ = fmt.Sscan(words[i], into)
	}
	c.Replicas = []placement.Server{{Node: "n1", Incarnation: "a"}, {Node: "n2", Incarnation: "a"}}
	switch text := strings.Join(words[4:], " "); words[3] {
	case "differ":
		c.Differ = []string{text}
	case "error":
		c.Err = fmt.Errorf("%s", text)
	}
	return c
}

func (*fakeCluster) SlowRequests(context.Context, slowlog.Query) slowlog.Report {
	return slowlog.Report{Missing: []string{"n2", "n3"}}
}
