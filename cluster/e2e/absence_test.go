package e2e

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/storage/record"
)

// absence is a cluster whose one shard is worth a log. n1 to n3 vote, and n4 is in a data centre that only reads.
type absence struct {
	t         *testing.T
	nodes     []*cluster.Node
	disks     [4]*labdisk.Disk
	snapshots SnapshotLog
	written   int
}

// absenceRecordBytes is the size of each record, and absenceRecords the number that the shard begins with.
const absenceRecordBytes, absenceRecords = 64 << 10, 160

func startAbsence(t *testing.T) *absence {
	a := &absence{t: t}
	a.nodes = StartCluster(t, 4, a.configure)
	a.write(absenceRecords)
	Until(t, "the floor has passed the first records", func() bool { return a.replica(0).State.Floor() > absenceRecords })
	return a
}

func (a *absence) configure(c *cluster.Config) {
	CompactOften(c)
	i := c.NodeID[1] - '1'
	a.disks[i] = labdisk.New(labdisk.ThinFS(), nil)
	c.Shards, c.ReadingCentres, c.FS, c.DiskFloorBytes = 1, []string{"dc-n4"}, a.disks[i].FS, 1<<20
	c.Logger = slog.New(&a.snapshots)
}

func (a *absence) replica(node int) *shard.Replica { return a.nodes[node].Table().ShardByID(1).Local() }

// write adds incompressible records through n1.
func (a *absence) write(count int) {
	rng := rand.NewChaCha8([32]byte{byte(a.written)})
	for range count {
		a.written++
		subject, body := record.Subject(fmt.Sprint("s", a.written)), make([]byte, absenceRecordBytes)
		_, _ = rng.Read(body)
		Update(a.t, a.nodes[0], subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: PatientKey(subject), Version: 1, Body: body}}}, nil
		})
	}
}

// resume starts a node that has been closed.
func (a *absence) resume(node int) {
	old := a.nodes[node].Config()
	config := NetworkConfig(a.t, filepath.Dir(old.Dir), old.NodeID, a.configure, ListenAt(a.t, old.Network.PeerAddress))
	a.nodes[node] = StartJoining(a.t, a.nodes[(node+1)%2], config)
	Until(a.t, "n1 knows that the node is back", func() bool {
		known, _ := a.nodes[0].Control().Directory.Load().Node(old.NodeID)
		return known.State == placement.Active && a.nodes[0].Host().Peers.Alive(known.Server())
	})
}

func (a *absence) logEntries(node int) uint64 {
	stats := a.replica(node).Group().Stats()
	return stats.LastIndex - stats.FirstIndex + 1
}

func TestAnAbsentMemberReturnsWithoutACopy(t *testing.T) {
	for name, away := range map[string]int{"voter": 2, "non-voter": 3} {
		RunSimulated(t, name, func(t *testing.T) {
			a := startAbsence(t)
			window := placement.Intent{Verb: "maintenance", Window: 72 * time.Hour}
			NoError(t, a.nodes[0].Control().Centres.ChangeCentres(t.Context(), window))
			CloseNode(t, a.nodes[away])
			for _, restarted := range []int{1, 0} {
				a.write(30)
				RetryUntilLeader(t, func() error { return a.nodes[0].AdvanceClock(t.Context(), 35*time.Hour) })
				CloseNode(t, a.nodes[restarted])
				a.resume(restarted)
				PinLeader(t, a.nodes, 1, a.nodes[restarted].Config().NodeID)
			}
			a.write(25)
			a.resume(away)
			Until(t, "the member has caught up", func() bool { return a.replica(away).Visible.Load() >= a.replica(0).Visible.Load() })
			if a.snapshots.Count() > 0 {
				t.Error("a replica has received a copy")
			}
			// No further write is needed for the space to return.
			Until(t, "the log is released", func() bool { return a.logEntries(0) < 40 && a.logEntries(1) < 40 })
		})
	}
}

func TestAFullDiskGivesUpTheLogOfAnAbsentMember(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := startAbsence(t)
		CloseNode(t, a.nodes[2])
		a.write(70)
		if entries := a.logEntries(0); entries < 70 {
			t.Fatalf("only %d entries are kept", entries)
		}
		NoError(t, a.disks[0].Set(diskfault.Faults{AvailableBytes: new(uint64(3 << 19))})) // between the floor and twice the floor
		Until(t, "the log is given up", func() bool { return a.logEntries(0) < 40 })
		a.write(1)
		status, err := a.nodes[1].Status(t.Context())
		NoError(t, err)
		if !slices.ContainsFunc(status.Problems, func(p placement.Problem) bool {
			return p.Node == "n1" && strings.Contains(p.Text, "given up log") && strings.Contains(p.Text, "short of space")
		}) {
			t.Errorf("the status does not say so:\n%s", status.Text())
		}
	})
}
