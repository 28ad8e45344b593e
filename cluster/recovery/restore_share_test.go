package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// nodeList returns the nodes r1, r2 and so on, with a letter for the data centre of each.
func nodeList(centres string) (nodes []placement.Node) {
	for i, centre := range centres {
		nodes = append(nodes, placement.Node{ID: fmt.Sprint("r", i+1), DataCentre: string(centre)})
	}
	return nodes
}

// shareOptions returns the options with which one of the nodes restores its share into a new directory.
func shareOptions(
	t *testing.T, a *archive.Archive, want archive.Choice, nodes []placement.Node, i int,
) recovery.RestoreOptions {
	r := RestoreOptionsFor(t, a, want)
	r.Nodes, r.NodeID, r.DataCentre = nodes, nodes[i].ID, nodes[i].DataCentre
	r.Dir = filepath.Join(t.TempDir(), r.NodeID)
	return r
}

// withLater makes a restore reapply each later patient record as the next version of the restored one. Like a real
// protection, that changes nothing the second time. before is called first, and may fail.
func withLater(t *testing.T, r *recovery.RestoreOptions, until time.Time, before func(*record.Record) error) {
	t.Helper()
	later, err := recovery.FindLater(t.Context(), r.Archive, r.Moment, false, nil, until)
	NoError(t, err)
	reapply := func(restored record.Reader, newest record.Record) (m record.Mutation, err error) {
		if err := before(&newest); err != nil {
			return m, err
		}
		was, _, err := restored.Get(newest.Key)
		if err != nil || string(was.Body) == string(newest.Body) {
			return m, err
		}
		name, town, _ := strings.Cut(string(newest.Body), "|")
		m, err = Put(newest.Key.Subject, name, town)(restored)
		m.Subject = newest.Key.Subject
		return m, err
	}
	later.Tables = []recovery.TableComparison{{Table: record.Demographics, Reapply: reapply}}
	r.Later = later
}

func unchanged(*record.Record) error { return nil }

// starting is a node whose start may be waiting for others.
type starting struct {
	gossip string
	// waiting is the last reason that the node gave, and log is its log.
	waiting atomic.Value
	log     lockedLog
	cancel  func()
	// done is closed once node and err are set.
	done chan struct{}
	node *cluster.Node
	err  error
}

type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

// beginStart starts the node of a restore in the background, and returns once it gossips or has failed.
func beginStart(ctx context.Context, t *testing.T, r recovery.RestoreOptions, join ...*starting) *starting {
	s := &starting{done: make(chan struct{})}
	config := NetworkConfig(t, "", r.NodeID)
	config.Dir, config.DataCentre, config.Keys, config.FS = r.Dir, r.DataCentre, r.Keys, r.FS
	config.Logger = slog.New(slog.NewTextHandler(&s.log, nil))
	config.Network.Expect = len(r.Nodes) // as in the settings of the bootstrap nodes
	for _, other := range join {
		config.Network.Join = append(config.Network.Join, other.gossip)
	}
	gossiping := make(chan string, 1)
	config.Network.OnGossip = func(address string) { gossiping <- address }
	config.Network.OnWaiting = func(why string) { s.waiting.Store(why) }
	ctx, s.cancel = context.WithCancel(ctx)
	go func() {
		defer close(s.done)
		s.node, s.err = cluster.Start(ctx, config)
	}()
	t.Cleanup(s.stop)
	select {
	case s.gossip = <-gossiping:
	case <-s.done:
	}
	return s
}

func (s *starting) stop() {
	s.cancel()
	<-s.done
	if s.node != nil {
		_ = s.node.Close() // a second call returns the same
	}
}

func (s *starting) hasEnded() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// awaitReason waits until the node gives a reason for waiting, and checks that it keeps waiting.
func (s *starting) awaitReason(t *testing.T, want string) {
	t.Helper()
	Pause(t, 20*time.Second)
	if why, _ := s.waiting.Load().(string); s.hasEnded() || !strings.Contains(why, want) {
		t.Fatalf("the start has ended: %v; it waits because %q; want %q", s.hasEnded(), why, want)
	}
}

// awaitCluster waits until the nodes are ready.
func awaitCluster(t *testing.T, all ...*starting) (nodes []*cluster.Node) {
	t.Helper()
	for _, s := range all {
		Until(t, "the node has started", s.hasEnded)
		NoError(t, s.err)
		nodes = append(nodes, s.node)
	}
	for _, n := range nodes {
		AwaitReady(t, n)
	}
	return nodes
}

// startAll starts the nodes of a restore. Each knows only the first.
func startAll(t *testing.T, restores []recovery.RestoreOptions) (all []*starting) {
	for _, r := range restores {
		all = append(all, beginStart(t.Context(), t, r, all[:min(len(all), 1)]...))
	}
	return all
}

// dataReads records the shards whose parts or log segments are read from a store.
type dataReads struct {
	archive.Store
	shards *sync.Map
}

func (d dataReads) Get(ctx context.Context, name string) ([]byte, error) {
	var id base.ShardID
	folder, object := path.Split(name)
	if _, err := fmt.Sscanf(path.Base(folder), "%d-", &id); err == nil && strings.Contains(folder, "/shards/") && object != "base" {
		d.shards.Store(id, true)
	}
	return d.Store.Get(ctx, name)
}

// Six nodes restore an earlier point in time of an encrypted cluster that has been split and merged. One is interrupted
// while it reapplies the later changes.
func TestRestoreOntoNodes(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people, changed = 40, 16
		keys, job := OpenKeyring(t, &KeySource{Versions: []int{1}}), backup.Job{Archive: t.TempDir()}
		old := StartCluster(t, 1, CompactOften, FastBackups, func(c *cluster.Config) { c.Keys = keys })[0]
		Populate(t, old, people/2)
		Split(t, old, 1)
		Merge(t, old, 3, 4)
		TakeBackup(t, old, job)
		Populate(t, old, people)
		wanted := TakeBackup(t, old, job)
		Split(t, old, 2)
		for i := range changed {
			subject := record.Subject(fmt.Sprint("later", i))
			Update(t, old, subject, record.RequestID{}, Put(subject, "protected", "york"))
		}
		TakeBackup(t, old, job)
		CloseNode(t, old)

		list := nodeList("aabbcc")
		restores, reads := make([]recovery.RestoreOptions, len(list)), make([]sync.Map, len(list))
		for i := range list {
			a := OpenArchive(t, job.Archive, keys).WithStore(func(s archive.Store) archive.Store { return dataReads{s, &reads[i]} })
			r := shareOptions(t, a, archive.Choice{Backup: wanted.ID}, list, i)
			r.Keys, r.Set = keys, map[record.Key][]byte{}
			for _, name := range strings.Fields("a b c d e") {
				r.Set[record.Key{Subject: record.Subject(record.ControlPrefix + name), Table: record.Settings}] = []byte(name)
			}
			if i == 1 {
				killed, calls := errors.New("killed"), 0
				withLater(t, &r, time.Time{}, func(*record.Record) error {
					if calls++; calls == 3 {
						return killed
					}
					return nil
				})
				if err := recovery.Restore(t.Context(), r); !errors.Is(err, killed) {
					t.Fatal(err)
				}
				if early := beginStart(t.Context(), t, r); !errors.Is(early.err, datadir.ErrRestoring) {
					t.Fatalf("a start on an unfinished restore: %v", early.err)
				}
			}
			withLater(t, &r, time.Time{}, unchanged)
			NoError(t, recovery.Restore(t.Context(), r), recovery.Restore(t.Context(), r)) // a repetition does nothing
			restores[i] = r
			Pause(t, time.Second) // the clocks differ
		}

		all := startAll(t, restores)
		nodes := awaitCluster(t, all...)
		moves := nodes[0].Control().Directory.Load().Placement.NextMove
		Settle(t, nodes[0])
		CheckAllPatients(t, nodes, people)
		CompareAll(t, nodes[0])
		for i := range changed {
			if body, version := Get(t, nodes[i%6], record.Subject(fmt.Sprint("later", i)), base.Freshness{}); version != 1 {
				t.Errorf("a later change is %q in version %d", body, version)
			}
		}
		Populate(t, nodes[5], people+10)
		state := nodes[0].Control().Directory.Load()
		for _, s := range state.Placement.Shards[1:] {
			var centres []string
			for _, replica := range state.Placement.ReplicasOf(s.ID) {
				node, _ := state.Node(replica.Server.Node)
				centres = append(centres, node.DataCentre+" "+string(replica.Role))
			}
			if !slices.Equal(centres, []string{"a voter", "b voter", "c voter"}) {
				t.Errorf("shard %d has the replicas %v", s.ID, centres)
			}
		}
		if state.Placement.NextMove != moves || len(state.Nodes) != 6 {
			t.Errorf("the cluster has moved replicas, or has other nodes: %+v", state)
		}
		for i, n := range nodes {
			own := append(LocalShards(n), 0)
			if slices.Contains(own, 2) { // its later half
				own = append(own, 6)
			}
			var read []base.ShardID
			for id := range reads[i].Range {
				read = append(read, id.(base.ShardID))
			}
			slices.Sort(own)
			slices.Sort(read)
			stored, err := n.Host().Store.OpenAllShards()
			// The two nodes of a data centre share the slots equally, and shard 3 has half of them.
			held := LocalShards(n)
			hasHalf := slices.Equal(held, []base.ShardID{3}) || slices.Equal(held, []base.ShardID{1, 2, 5})
			if err != nil || !hasHalf || len(stored) != len(held)+1 || !slices.Equal(read, own) {
				t.Errorf("%s holds %v, stores %d shards and has read %v: %v", list[i].ID, LocalShards(n), len(stored), read, err)
			}
			if all[i].log.contains("installed a snapshot") {
				t.Errorf("%s has received a snapshot", list[i].ID)
			}
			CheckIntegrity(t, n)
		}
		Split(t, nodes[0], 1)
		CheckAllPatients(t, nodes[:1], people+10)
		CheckNoneFailed(t, nodes)
	})
}

// twoBackups takes a backup of twenty patients, and another after a change. It leaves the cluster running.
func twoBackups(t *testing.T) (n *cluster.Node, location, early string) {
	n, location = StartPopulated(t, 20), t.TempDir()
	early = TakeBackup(t, n, backup.Job{Archive: location}).ID
	backUpChange(t, n, location, "later", "protected")
	return n, location, early
}

// The third node gets something else than the others. The cluster forms only after it has been restored like them.
func TestDifferentRestoresFormNoCluster(t *testing.T) {
	for name, c := range map[string]struct {
		// change returns false if the node is not restored at all.
		change func(t *testing.T, r *recovery.RestoreOptions, grow func()) bool
		want   string
	}{
		"point in time": {func(t *testing.T, r *recovery.RestoreOptions, _ func()) bool {
			r.Moment, r.Later = RestoreOptionsFor(t, r.Archive, archive.Choice{}).Moment, nil
			return true
		}, "r3 was restored from cluster"},
		"cluster": {func(t *testing.T, r *recovery.RestoreOptions, _ func()) bool {
			_, location, _ := twoBackups(t)
			*r = shareOptions(t, OpenArchive(t, location, nil), archive.Choice{}, r.Nodes, 2)
			return true
		}, "r3 was restored from cluster"},
		"list": {func(_ *testing.T, r *recovery.RestoreOptions, _ func()) bool {
			r.Nodes = nodeList("aac")
			return true
		}, "r3 was restored for the nodes r1=a,r2=a,r3=c, and this node for r1=a,r2=b,r3=c"},
		"growing archive": {func(t *testing.T, r *recovery.RestoreOptions, grow func()) bool {
			grow()
			withLater(t, r, time.Time{}, unchanged)
			return true
		}, "r3 was restored with the protections of cluster"},
		"erasures": {func(_ *testing.T, r *recovery.RestoreOptions, _ func()) bool {
			r.Set = map[record.Key][]byte{{Subject: record.ControlPrefix + "erased", Table: record.Settings}: {1}}
			return true
		}, "r3 found other erasures"},
		"result": {func(t *testing.T, r *recovery.RestoreOptions, _ func()) bool {
			withLater(t, r, time.Time{}, func(later *record.Record) error {
				later.Body = []byte("another|release")
				return nil
			})
			return true
		}, "r3 and r2 reapplied different changes to shard"},
		"alone": {func(_ *testing.T, r *recovery.RestoreOptions, _ func()) bool {
			r.Nodes = nil
			return true
		}, "r3 was not restored with --nodes"},
		"empty": {func(*testing.T, *recovery.RestoreOptions, func()) bool { return false }, "r3 was not restored with --nodes"},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			if name != "growing archive" {
				testenv.RequireLong(t)
			}
			old, location, early := twoBackups(t)
			a := OpenArchive(t, location, nil)
			until := RestoreOptionsFor(t, a, archive.Choice{}).Moment.Cut.Time
			options := func(i int) recovery.RestoreOptions {
				r := shareOptions(t, a, archive.Choice{Backup: early}, nodeList("abc"), i)
				withLater(t, &r, until, unchanged)
				return r
			}
			restores := []recovery.RestoreOptions{options(0), options(1), options(2)}
			NoError(t, recovery.Restore(t.Context(), restores[0]), recovery.Restore(t.Context(), restores[1]))
			if c.change(t, &restores[2], func() { backUpChange(t, old, location, "last", "newer") }) {
				NoError(t, recovery.Restore(t.Context(), restores[2]))
			}
			all := startAll(t, restores)
			all[0].awaitReason(t, c.want)
			all[1].awaitReason(t, c.want)
			all[2].awaitReason(t, "restore")

			all[2].stop()
			again := options(2)
			NoError(t, recovery.Restore(t.Context(), again))
			all[2] = beginStart(t.Context(), t, again, all[0])
			nodes := awaitCluster(t, all...)
			CheckAllPatients(t, nodes, 20)
			CompareAll(t, nodes[0])
		})
	}
}

// restoreThree restores the newest backup onto three nodes, the first of which has the given disk.
func restoreThree(t *testing.T, disk storage.FS) (restores []recovery.RestoreOptions) {
	old, location, _ := twoBackups(t)
	CloseNode(t, old)
	for i := range 3 {
		r := shareOptions(t, OpenArchive(t, location, nil), archive.Choice{}, nodeList("abc"), i)
		if i == 0 {
			r.FS = disk
		}
		NoError(t, recovery.Restore(t.Context(), r))
		restores = append(restores, r)
	}
	return restores
}

// A directory that is restored a second time has forgotten its votes and writes. It must neither take its former place
// nor, on the first node, form another cluster.
func TestRestoringAMemberAgain(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		restores := restoreThree(t, nil)
		moved := restores[0]
		moved.DataCentre = "elsewhere"
		if s := beginStart(t.Context(), t, moved); s.err == nil || !strings.Contains(s.err.Error(), "for the data centre a") {
			t.Errorf("in another data centre: %v", s.err)
		}
		all := startAll(t, restores[:2])
		all[0].awaitReason(t, "not found: r3")
		all = append(all, beginStart(t.Context(), t, restores[2], all[0]))
		nodes := awaitCluster(t, all...)
		Populate(t, nodes[1], 30)

		all[0].stop()
		again := restores[0]
		again.Dir = t.TempDir()
		NoError(t, recovery.Restore(t.Context(), again))
		all[0] = beginStart(t.Context(), t, again, all[1])
		all[0].awaitReason(t, "empty this one to join that cluster")

		all[0].stop()
		again.Dir = t.TempDir()
		all[0] = beginStart(t.Context(), t, again, all[1])
		nodes = awaitCluster(t, all...)
		Until(t, "the emptied node has its shards", func() bool { return len(LocalShards(nodes[0])) == 2 })
		CheckAllPatients(t, nodes, 30)
	})
}

// The first node loses power after it has decided, while it starts the logs of its shards.
func TestPowerLossWhileARestoredClusterForms(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		disk := storage.NewCrashableMemFS()
		restores := restoreThree(t, disk)
		var afterLoss storage.FS
		founded, lost := 0, make(chan struct{})
		first := beginStart(faultpoint.With(t.Context(), func(p faultpoint.Point) {
			if founded++; p == faultpoint.RestoreShardFounded && founded == 2 {
				afterLoss = storage.CrashClone(disk, 0, 1)
				lost <- struct{}{}
				<-lost
			}
		}), t, restores[0])
		others := []*starting{beginStart(t.Context(), t, restores[1], first), beginStart(t.Context(), t, restores[2], first)}
		<-lost
		survivors := awaitCluster(t, others...)
		Populate(t, survivors[0], 30)
		for _, s := range others { // the first node must not acknowledge anything on the disk that it is about to lose
			s.stop()
		}
		close(lost)
		first.stop()

		restores[0].FS = afterLoss
		nodes := awaitCluster(t, startAll(t, restores)...)
		CheckAllPatients(t, nodes, 30)
		CompareAll(t, nodes[0])
	})
}
