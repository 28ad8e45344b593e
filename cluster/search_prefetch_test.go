package cluster_test

import (
	"fmt"
	"slices"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// A match is read as it was found, whether or not its records came with the result.
func TestMatchesComeWithTheirRecords(t *testing.T) {
	const people = 3
	for _, test := range []struct {
		name          string
		version, size int
		// reads is the number of calls that read the matches' two records.
		reads int
	}{
		{"all fit", versions.Newest, 100, 0},
		{"one does not fit", versions.Newest, 200_000, 2},
		{"beside the previous release", versions.Oldest, 100, 2 * people},
	} {
		RunSimulated(t, test.name, func(t *testing.T) {
			c := startTraced(t, 4, func(c *cluster.Config) { c.Shards, c.Voters, c.MaxVersion = 1, 3, test.version })
			Settle(t, c.nodes[0])
			lacksReplica := func(n *cluster.Node) bool { return n.Table().ShardByID(1).Local() == nil }
			n := c.nodes[slices.IndexFunc(c.nodes, lacksReplica)]
			Until(t, "the cluster has its version", func() bool { return n.Writes(test.version) })
			Populate(t, n, people)
			for i := range people {
				storeRecords(t, n, record.Subject(fmt.Sprint("s", i)), map[record.Table][]int{record.Pointers: {test.size}})
			}

			q, err := ParseQuery(fmt.Appendf(nil, "10 %d leeds", FieldTown))
			NoError(t, err)
			ctx := client(t.Context(), 1, trace.FlagsSampled)
			hint := &prefetch.Hint{Keys: []record.Key{PatientKey(""), {Table: record.Pointers, Rest: "0"}}}
			found, err := n.Search(prefetch.With(ctx, hint), q, base.Freshness{})
			NoError(t, err)
			if len(found.Matches) != people {
				t.Fatalf("found %v", found.Matches)
			}
			for i := range people {
				subject := record.Subject(fmt.Sprint("s", i))
				Update(t, n, subject, record.RequestID{}, Put(subject, "later", "york"))
				view, err := n.ViewAtSearch(ctx, found, subject)
				NoError(t, err)
				patient, _, err := view.Get(PatientKey(subject))
				NoError(t, err)
				other, _, err := view.Get(record.Key{Subject: subject, Table: record.Pointers, Rest: "0"})
				NoError(t, err)
				view.Close()
				if string(patient.Body) != fmt.Sprint("name", i, "|leeds") || len(other.Body) != test.size {
					t.Errorf("%s is %q, with a record of %d bytes", subject, patient.Body, len(other.Body))
				}
			}
			reads := slices.DeleteFunc(c.of(1), func(s recordedSpan) bool {
				return s.Name != shard.SpanRPCServer || s.attribute("vertebra.call") != "read"
			})
			if len(reads) != test.reads {
				t.Errorf("%d reads from other nodes, want %d", len(reads), test.reads)
			}
		})
	}
}

func TestSearchAsksOnlyTheShardsOfItsSlots(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.Shards = 4
		n := StartNode(t, config)
		const each = record.Slots / 4
		for slots, want := range map[index.SlotRange][]base.ShardID{
			{Low: 0, High: each - 1}:         {1},
			{Low: each - 1, High: each}:      {1, 2},
			{Low: 2 * each, High: 2 * each}:  {3},
			{Low: 0, High: record.Slots - 1}: {1, 2, 3, 4},
		} {
			q, err := ParseQuery(fmt.Appendf(nil, "10 %d leeds", FieldTown))
			NoError(t, err)
			q.Slots = &slots
			found, err := n.Search(t.Context(), q, base.Freshness{})
			NoError(t, err)
			var got []base.ShardID
			for _, at := range found.Position.Places() {
				got = append(got, at.Shard)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the slots %v are searched in the shards %v, want %v", slots, got, want)
			}
		}
	})
}
