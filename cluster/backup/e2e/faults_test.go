package e2e

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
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
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

var (
	backupRounds = flag.Int("backup-rounds", 2, "rounds of faults, backups and restores")
	backupSeed   = flag.Uint64("backup-seed", 1, "which faults those are, and which moments are restored")
)

func noise(seed, bytes int) []byte {
	b := make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(b)
	return b
}

// crashing is a disk that saves the result of a power failure whenever a file is renamed or removed.
type crashing struct {
	*storage.CrashableFS
	mu      sync.Mutex
	crashes []*storage.CrashableFS
}

// Rename implements storage.FS.
func (c *crashing) Rename(from, to string) error {
	c.crash()
	return c.CrashableFS.Rename(from, to)
}

// Remove implements storage.FS.
func (c *crashing) Remove(name string) error {
	c.crash()
	return c.CrashableFS.Remove(name)
}

// Link implements storage.FS. Pebble's Link and Lock take the clone lock twice, so a concurrent clone would deadlock.
func (c *crashing) Link(from, to string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.CrashableFS.Link(from, to)
}

// Lock implements storage.FS.
func (c *crashing) Lock(name string) (io.Closer, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.CrashableFS.Lock(name)
}

func (c *crashing) crash() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.crashes = append(c.crashes, storage.CrashClone(c.CrashableFS, 0, 1))
}

// A sequence is a client that writes serially, with one event for its mailbox in each write. It cycles through subjects
// in all shards, so a consistent restore contains exactly its first n writes.
type sequence struct {
	name string

	mu sync.Mutex
	// begun and acknowledged hold the times of the writes, in order.
	begun, acknowledged []time.Time
}

const sequenceSubjects = 12

func (s *sequence) subject(write int) record.Subject {
	return record.Subject(fmt.Sprint(s.name, "-", write%sequenceSubjects))
}

// run writes until ctx is done, retrying each write until it is acknowledged.
func (s *sequence) run(ctx context.Context, t testing.TB, node func() *cluster.Node) {
	for write := 0; ctx.Err() == nil; write++ {
		var id record.RequestID
		binary.LittleEndian.PutUint64(id[copy(id[:], s.name):], uint64(write))
		s.note(&s.begun)
		for err := base.ErrUnavailable; err != nil; {
			ThinkTime(t, testenv.Size(50*time.Millisecond, 5*time.Millisecond))
			if ctx.Err() != nil {
				return
			}
			trying, cancel := context.WithTimeout(ctx, 2*time.Second)
			_, err = node().Update(trying, s.subject(write), id, func(v record.Reader) (record.Mutation, error) {
				m, err := Put(s.subject(write), strconv.Itoa(write), "leeds")(v)
				m.Request, m.Events = id, []record.Event{{Type: "told", Subject: s.subject(write), Body: fmt.Appendf(nil, "%d|box-%s", write, s.name)}}
				return m, err
			})
			cancel()
		}
		s.note(&s.acknowledged)
	}
}

func (s *sequence) note(times *[]time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*times = append(*times, time.Now())
}

// between returns how many writes were acknowledged before a time, and how many had begun.
func (s *sequence) between(at time.Time) (least, most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The time of a cut is rounded up to the next millisecond.
	least, _ = slices.BinarySearchFunc(s.acknowledged, at.Add(-time.Millisecond), time.Time.Compare)
	most, _ = slices.BinarySearchFunc(s.begun, at, time.Time.Compare)
	return least, most
}

// check compares a restored cluster with the client's history.
func (s *sequence) check(t *testing.T, n *cluster.Node, at time.Time) {
	t.Helper()
	count, stored := 0, make([]int, sequenceSubjects)
	for i := range stored {
		body, version := Get(t, n, s.subject(i), base.Freshness{})
		if want := fmt.Sprint(i+(int(version)-1)*sequenceSubjects, "|leeds"); version > 0 && body != want {
			t.Errorf("%s: version %d is %q, want %q", s.name, version, body, want)
		}
		stored[i], count = int(version), count+int(version)
	}
	if !slices.IsSortedFunc(stored, func(a, b int) int { return b - a }) || stored[0]-stored[sequenceSubjects-1] > 1 {
		t.Errorf("%s: the versions %v have a write without one that was acknowledged before it began", s.name, stored)
	}
	if least, most := s.between(at); count < least || count > most {
		t.Errorf("%s: %d writes are restored; at %s %d were acknowledged and %d begun", s.name, count, archive.Stamp(at), least, most)
	}
	// A timer makes the deliveries that were queued at the cut, and Delivered does not wait for it.
	Until(t, "the queued deliveries are given", func() bool { return len(Inbox(t, n, record.Subject("box-"+s.name))) >= count })
	var events []int
	for _, line := range Inbox(t, n, record.Subject("box-"+s.name)) {
		write, _ := strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:])
		events = append(events, write)
	}
	slices.Sort(events)
	if len(events) != count || len(slices.Compact(slices.Clone(events))) != count || count > 0 && events[count-1] != count-1 {
		t.Errorf("%s: %d writes have the events %v", s.name, count, events)
	}
}

// writeSequences runs clients until the returned function is called.
func writeSequences(t *testing.T, clients int, node func() *cluster.Node) (all []*sequence, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	for i := range clients {
		s := &sequence{name: fmt.Sprint("client", i)}
		all = append(all, s)
		writing.Go(func() { s.run(ctx, t, node) })
	}
	return all, func() { cancel(); writing.Wait() }
}

// TestRestoresUnderFaults takes backups and ships the log while clients write, nodes stop or are partitioned, leaders
// move, replicas are rebuilt, shards split and the archive is unreachable. Each round restores the backup and a random
// moment, and compares both with the clients' histories.
func TestRestoresUnderFaults(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		random, location := rand.New(rand.NewPCG(*backupSeed, 0)), t.TempDir()
		lines := map[string]*Link{}
		with := func(c *cluster.Config) {
			CompactOften(c)
			FastBackups(c)
			NewMail().Configure(c)
			c.Shards = 3
		}
		line := WithCuttableLinks(lines)
		var nodes [3]atomic.Pointer[cluster.Node]
		for i, n := range StartCluster(t, 3, with, line) {
			nodes[i].Store(n)
		}
		RetryUntilLeader(t, func() error {
			return nodes[0].Load().Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: location, Every: time.Hour, Keep: time.Hour})
		})
		AwaitBackup(t, nodes[0].Load(), RequestBackup(t, nodes[0].Load(), backup.Job{Archive: location}))
		clients, stop := writeSequences(t, 3, func() *cluster.Node { return nodes[rand.N(3)].Load() })
		defer stop()
		goOn := func() { // until the clients have made some more writes
			from, _ := clients[0].between(time.Now())
			Until(t, "writes go on", func() bool { now, _ := clients[0].between(time.Now()); return now > from+sequenceSubjects })
		}
		faults := []struct {
			name string
			do   func(at int, n *cluster.Node)
		}{
			{"a node ends", func(i int, n *cluster.Node) {
				_ = n.Close()
				goOn()
				config := NetworkConfig(t, filepath.Dir(n.Config().Dir), n.Config().NodeID, with, ListenAt(t, n.Config().Network.PeerAddress), line)
				nodes[i].Store(StartJoining(t, nodes[(i+1)%3].Load(), config))
			}},
			{"a node is cut off", func(_ int, n *cluster.Node) {
				lines[n.Config().NodeID].SetCut(true)
				goOn()
				lines[n.Config().NodeID].SetCut(false)
			}},
			{"a node takes all leaderships", func(_ int, n *cluster.Node) {
				for id := range n.Table().Shards() {
					_ = n.TransferLeader(t.Context(), placement.ShardID(id), n.Config().NodeID) // which may be refused
				}
			}},
			{"a replica is made anew", func(_ int, n *cluster.Node) {
				_, _ = n.MoveReplica(t.Context(), placement.ShardID(1+random.IntN(3)), n.Config().NodeID, "") // which may be refused
				goOn()
				Settle(t, n)
			}},
			{"a shard is split", func(_ int, n *cluster.Node) {
				if shards := len(n.Table().Shards()); shards < 8 {
					AwaitSplit(t, n, BeginSplit(t, n, placement.ShardID(1+random.IntN(shards-1))))
				}
			}},
			{"the archive is away", func(int, *cluster.Node) {
				// A write in progress may recreate the directory.
				if os.Rename(location, location+"-away") == nil {
					Until(t, "it is a file", func() bool { return errors.Join(os.RemoveAll(location), os.WriteFile(location, nil, 0o600)) == nil })
					goOn()
					Until(t, "it is back", func() bool { return errors.Join(os.RemoveAll(location), os.Rename(location+"-away", location)) == nil })
				}
			}},
		}
		a := OpenArchive(t, location, nil)
		for round := range *backupRounds {
			began, victim, fault := time.Now(), random.IntN(3), faults[(int(*backupSeed)+round+len(faults)-1)%len(faults)]
			if random.IntN(2) == 0 { // the node that takes the backups
				victim = max(0, slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return nodes[i].Load().Table().Shards()[0].LocalLeader() != nil }))
			}
			witness := nodes[(victim+1)%3].Load()
			id := RequestBackup(t, witness, backup.Job{Archive: location, Full: random.IntN(2) == 0})
			Pause(t, time.Duration(random.IntN(400))*time.Millisecond) // so that the fault meets each step of the job
			fault.do(victim, nodes[victim].Load())
			outcome := AwaitBackup(t, witness, id)
			if outcome.Error != "" && fault.name != "the archive is away" {
				t.Fatalf("round %d, %s: %s", round, fault.name, outcome.Error)
			}
			goOn()
			ended := time.Now()
			Until(t, "the log is shipped", func() bool {
				r := BackupReport(t, witness)
				return r.Progress != nil && r.Progress.Restorable.After(ended)
			})
			choices := []archive.Choice{{At: began.Add(time.Duration(random.Float64() * float64(ended.Sub(began))))}}
			if outcome.Error == "" {
				choices = append(choices, archive.Choice{Backup: outcome.ID})
			}
			for _, want := range choices {
				r := RestoreOptionsFor(t, a, want)
				moment := r.Moment.Cut.Time
				t.Logf("round %d, %s (n%d): %s of %s backup %s", round, fault.name, victim+1, archive.Stamp(moment), r.Moment.Backup.Kind(), r.Moment.Backup.ID)
				if !want.At.IsZero() && moment.After(want.At) || want.At.IsZero() && moment.Before(began) {
					t.Errorf("%+v gives the moment %s", want, moment)
				}
				restored := RestoreStandalone(t, r, NewMail().Configure)
				AwaitDelivered(t, restored)
				for _, client := range clients {
					client.check(t, restored, moment)
				}
				CheckIntegrity(t, restored)
				CloseNode(t, restored)
				if err := os.RemoveAll(r.Dir); err != nil || t.Failed() {
					t.Fatalf("round %d of seed %d: %v", round, *backupSeed, err)
				}
			}
		}
	})
}

// distant is a connection that delays each write.
type distant struct {
	net.Conn
	t testing.TB
}

func (d distant) Write(p []byte) (int, error) {
	Pause(d.t, 40*time.Millisecond)
	return d.Conn.Write(p)
}

// A client writes to the shards in turn, and one leader receives each hold later than the others. No cut may contain a
// write without all writes that were acknowledged before it started. As a control, the test reads each shard's visible
// index without a hold, and expects that cut to be inconsistent.
func TestCutIsConsistentAcrossShards(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, FastBackups, func(c *cluster.Config) { c.Shards = 3 })
		Settle(t, nodes[0]) // leaders are spread
		cutter := StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", func(c *cluster.Config) {
			c.BackupInterval = 10 * time.Millisecond
			WrapDialled(c, func(conn net.Conn, address string) net.Conn {
				if address == nodes[2].Config().Network.PeerAddress {
					return distant{conn, t}
				}
				return conn
			})
		}))
		var mu sync.Mutex
		var places []base.LogPosition // of the writes, in their order
		ctx, stop := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		writing.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				ThinkTime(t, testenv.Size(5*time.Millisecond, 100*time.Microsecond))
				subject := record.Subject(fmt.Sprint("s", i%30))
				if d, err := nodes[i%3].Update(ctx, subject, record.RequestID{}, Put(subject, "a", "b")); err == nil {
					mu.Lock()
					places = append(places, d.Position.Of(nodes[0].Shard(subject)))
					mu.Unlock()
				}
			}
		})
		written := func() int {
			mu.Lock()
			defer mu.Unlock()
			return len(places)
		}
		var cuts [][]uint64
		Until(t, "cuts are made", func() bool {
			before := written()
			cut, err := cutter.Backups().Cut(t.Context())
			if err != nil {
				return false
			}
			var indexes []uint64
			for _, s := range cut.Shards {
				indexes = append(indexes, s.Index)
			}
			mu.Lock()
			defer mu.Unlock()
			if before > 0 && indexes[places[before-1].Shard] < places[before-1].Index {
				t.Errorf("the cut %v lacks %+v, which was acknowledged before", indexes, places[before-1])
			}
			cuts = append(cuts, indexes)
			return len(cuts) >= 10**backupRounds
		})
		var unheld []uint64
		for id := range nodes[0].Table().Shards() {
			from := written()
			Until(t, "writes go on", func() bool { return written() > from+30 })
			unheld = append(unheld, nodes[0].Table().ShardByID(base.ShardID(id)).Local().Visible.Load())
		}
		stop()
		writing.Wait()
		torn := func(cut []uint64) bool {
			lacks := slices.IndexFunc(places, func(p base.LogPosition) bool { return p.Index > cut[p.Shard] })
			return lacks >= 0 && slices.ContainsFunc(places[lacks:], func(p base.LogPosition) bool { return p.Index <= cut[p.Shard] })
		}
		if at := slices.IndexFunc(cuts, torn); at >= 0 {
			t.Errorf("the cut %v is of no moment", cuts[at])
		}
		if !torn(unheld) {
			t.Error("the planted bug is not found")
		}
	})
}

// During a hold, writes are applied but not acknowledged. A hold is invalid if it expires or its leader is deposed.
func TestHoldDelaysAcknowledgements(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 })
		hold := func(id uint64) (r *shard.Replica, visible uint64) {
			Until(t, "the leader holds", func() bool {
				for _, n := range nodes {
					var err error
					r = n.Table().ShardByID(1).Local()
					if _, visible, err = r.AsLeader.Gate.HoldVisible(id); err == nil {
						return true
					}
				}
				return false
			})
			return r, visible
		}
		began := time.Now()
		r, visible := hold(1)
		d := Update(t, nodes[0], "s", record.RequestID{}, Put("s", "a", "b"))
		if time.Since(began) < shard.MaxHold && r.Established() {
			t.Errorf("%v was acknowledged while the leader held at %d", d.Position, visible)
		}
		Until(t, "the hold has lapsed", func() bool { return time.Since(began) > 2*shard.MaxHold && r.Visible.Load() > visible })
		if err := r.AsLeader.Gate.ReleaseVisible(1)(t.Context()); err == nil {
			t.Error("a hold counts that had lapsed")
		}
		var prove func(context.Context) error
		Until(t, "a hold counts", func() bool {
			r, _ = hold(2)
			prove = r.AsLeader.Gate.ReleaseVisible(2)
			return prove(t.Context()) == nil
		})
		term := r.Group().Term()
		Until(t, "another node leads", func() bool { return r.Group().Term() > term || r.Transfer(t.Context(), "") == nil })
		if err := prove(t.Context()); err == nil {
			t.Error("a hold counts whose leader was deposed")
		}
	})
}
