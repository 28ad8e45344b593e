package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/requests"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// farReader is a cluster of three data centres in which the reader, in dc3, learns last that a write is visible.
type farReader struct {
	t      *testing.T
	nodes  []*cluster.Node
	reader *cluster.Node
}

// startFarReader starts a cluster in which every node holds leases. With two nodes in each data centre, each of dc3's has
// only some of the shards.
func startFarReader(t *testing.T, nodes int, changes ...func(*cluster.Config)) *farReader {
	centres := NewCentres(t, nodes)
	f := &farReader{t: t, nodes: StartCluster(t, nodes, append(changes, centres.Configure, TwoShards)...)}
	f.reader = f.nodes[2]
	Populate(t, f.nodes[0], 12)
	Settle(t, f.nodes[0])
	for _, s := range f.nodes[0].Table().Shards()[1:] {
		at := slices.IndexFunc(f.nodes, func(n *cluster.Node) bool {
			return n.Config().DataCentre == "dc1" && n.Table().ShardByID(s.ID).Local() != nil
		})
		PinLeader(t, f.nodes, s.ID, f.nodes[at].Config().NodeID)
	}
	for _, n := range f.nodes {
		Find(t, n, FieldName, "nobody", 1)
	}
	Pause(t, time.Second)
	return f
}

func (f *farReader) leaderOf(id base.ShardID) *cluster.Node {
	for _, n := range f.nodes {
		if n.Table().ShardByID(id).LocalLeader() != nil {
			return n
		}
	}
	return nil
}

// write returns once the leader has acknowledged a write, which dc3 then has in its log but may not show.
func (f *farReader) write(subject record.Subject, rule base.TxnFunc) {
	f.t.Helper()
	id := f.reader.Table().ShardOf(subject).ID
	at := Update(f.t, f.leaderOf(id), subject, record.RequestID{}, rule).Position.Of(id).Index
	for _, n := range f.nodes {
		if r := n.Table().ShardByID(id).Local(); r != nil && n.Config().DataCentre == "dc3" && r.Visible.Load() >= at {
			f.t.Fatal("the write is already visible in dc3, so the test shows nothing")
		}
	}
}

// waits runs a read, and checks whether it took longer than calls within a data centre explain.
func (f *farReader) waits(what string, want bool, read func()) {
	f.t.Helper()
	began := time.Now()
	read()
	if took := time.Since(began); took > 5*time.Millisecond != want {
		f.t.Errorf("%s took %v; should wait: %v", what, took, want)
	}
}

// view opens a view for one subject, as the services' reads do.
func (f *farReader) view(subject record.Subject) *cluster.View {
	f.t.Helper()
	v, err := f.reader.View(prefetch.With(f.t.Context(), &prefetch.Hint{}), subject, base.Freshness{})
	if err != nil {
		f.t.Fatal(err)
	}
	return v
}

func (f *farReader) expectBody(v *cluster.View, subject record.Subject, want string) {
	f.t.Helper()
	defer v.Close()
	if got, _, err := v.Get(PatientKey(subject)); err != nil || string(got.Body) != want {
		f.t.Errorf("%s: read %q, %v; want %q", string(subject), got.Body, err, want)
	}
}

func (f *farReader) search(field index.Field, value string, want ...string) requests.SearchResult {
	f.t.Helper()
	q, _ := ParseQuery(fmt.Appendf(nil, "5 %d %s", field, value))
	found, err := f.reader.Search(f.t.Context(), q, base.Freshness{})
	var got []string
	for _, m := range found.Matches {
		got = append(got, m.Subject)
	}
	if err != nil || !slices.Equal(got, want) {
		f.t.Fatalf("a search for %s finds %v, %v; want %v", value, got, err, want)
	}
	return found
}

// subjectWhere returns a new subject that satisfies a condition.
func subjectWhere(prefix string, is func(record.Subject) bool) record.Subject {
	for i := 0; ; i++ {
		if subject := record.Subject(fmt.Sprint(prefix, i)); is(subject) {
			return subject
		}
	}
}

// inShard returns a new subject in a shard.
func (f *farReader) inShard(prefix string, id base.ShardID) record.Subject {
	return subjectWhere(prefix, func(s record.Subject) bool { return f.reader.Table().ShardOf(s).ID == id })
}

// eachLayout runs a test for both shards, with one node in each data centre and with two.
func eachLayout(t *testing.T, test func(f *farReader, id base.ShardID)) {
	t.Parallel()
	for _, nodes := range []int{3, 6} {
		RunSimulated(t, fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			f := startFarReader(t, nodes)
			if remote := len(LocalShards(f.reader)) < 2; remote != (nodes == 6) {
				t.Fatalf("the reader has the shards %v", LocalShards(f.reader))
			}
			test(f, 1)
			test(f, 2)
		})
	}
}

func TestAReadWaitsOnlyForItsSubject(t *testing.T) {
	eachLayout(t, func(f *farReader, id base.ShardID) {
		ann := f.inShard("ann", id)
		neighbour := subjectWhere("neighbour", func(s record.Subject) bool { return s.Slot() == ann.Slot() })
		f.write(ann, Put(ann, "ann", "leeds"))
		f.waits("a read of the subject", true, func() { f.expectBody(f.view(ann), ann, "ann|leeds") })

		f.write(neighbour, Put(neighbour, "bob", "york"))
		f.waits("a read of another subject in the slot", false, func() { f.expectBody(f.view(ann), ann, "ann|leeds") })
		v := f.view(ann)
		_, _, err := v.Get(PatientKey(neighbour))
		if !errors.Is(err, base.ErrUnavailable) || v.Covers(neighbour) {
			f.t.Errorf("a view for one subject reads another with a pending write: %v", err)
		}
		for _, err := range v.Scan(neighbour, record.Demographics) {
			if err == nil {
				f.t.Error("the view scans that subject")
			}
		}
		v.Close()
		v, err = f.reader.View(f.t.Context(), ann, base.Freshness{})
		if err != nil {
			f.t.Fatal(err)
		}
		f.expectBody(v, neighbour, "bob|york") // without a hint, the view covers the slot
	})
}

// putMerged writes a patient whose hits refer to a survivor.
func putMerged(subject record.Subject, name string, survivor record.Subject) base.TxnFunc {
	return func(v record.Reader) (record.Mutation, error) {
		m, err := Put(subject, name, "hull")(v)
		if err == nil {
			m.Writes[0].Document = index.Document{}.With(FieldName, name).With(FieldSelf, string(survivor))
		}
		return m, err
	}
}

func TestASearchWaitsOnlyForAConflict(t *testing.T) {
	eachLayout(t, func(f *farReader, id base.ShardID) {
		ann, bob, survivor := f.inShard("ann", id), f.inShard("bob", id), f.inShard(fmt.Sprint("survivor", id), 3-id)
		name, town := fmt.Sprint("ann", id), fmt.Sprint("town", id)
		f.write(ann, Put(ann, name, town))
		f.waits("a search for a new match", true, func() { f.search(FieldName, name, string(ann)) })
		f.write(bob, Put(bob, "bob", town+"x"))
		f.waits("a search of the index for a new match", true, func() { f.search(FieldTown, town+"x", string(bob)) })

		f.write(bob, Put(bob, "robert", "york"))
		var found requests.SearchResult
		f.waits("a search beside another write", false, func() { found = f.search(FieldName, name, string(ann)) })
		f.expectBody(f.viewAt(found, bob), bob, "robert|york")

		f.write(ann, Put(ann, "anne", town))
		f.waits("a search for a match that has gone", true, func() { f.search(FieldName, name) })

		merged := f.inShard("merged", id)
		f.write(merged, putMerged(merged, name, survivor))
		Pause(f.t, time.Second)
		f.write(survivor, Put(survivor, "cas", "york"))
		f.waits("a search that finds a changed survivor", true, func() { found = f.search(FieldName, name, string(survivor)) })
		f.expectBody(f.viewAt(found, survivor), survivor, "cas|york")

		f.write(merged, Put(merged, "unmerged", "hull"))
		f.waits("a search whose merged hit has gone", true, func() { f.search(FieldName, name) })
	})
}

func (f *farReader) viewAt(found requests.SearchResult, subject record.Subject) *cluster.View {
	f.t.Helper()
	v, err := f.reader.ViewAtSearch(f.t.Context(), found, subject)
	if err != nil {
		f.t.Fatal(err)
	}
	return v
}

func TestARejectionWaitsOnlyForWhatItRead(t *testing.T) {
	errMissing := errors.New("missing")
	eachLayout(t, func(f *farReader, id base.ShardID) {
		ann, bob := f.inShard("ann", id), f.inShard("bob", id)
		requires := func(other record.Subject) error {
			ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
			defer cancel()
			_, err := f.reader.Update(ctx, ann, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				_, found, err := v.Get(PatientKey(other))
				if err == nil && !found {
					err = errMissing
				}
				return record.Mutation{}, err
			})
			return err
		}
		f.write(bob, Put(bob, "bob", "york"))
		f.waits("a rejection", false, func() {
			if err := requires(ann); !errors.Is(err, errMissing) {
				f.t.Errorf("got %v, want the rule's error", err)
			}
		})
		if err := requires(bob); err != nil {
			f.t.Errorf("a rule does not see an acknowledged write to another slot: %v", err)
		}
		f.write(ann, Put(ann, "ann", "leeds"))
		if err := requires(ann); err != nil {
			f.t.Errorf("a rule does not see an acknowledged write to its subject: %v", err)
		}
	})
}
