package cluster_test

import (
	"fmt"
	"testing"

	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard/candidates"
	"vertebra/index"
	"vertebra/storage/record"
)

// The planner prefers the selective field, but a search does not read all of a value that proves to be common.
func TestARareNameInALargeTown(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		profile := SearchProfile()
		profile.Composites = append(profile.Composites, index.Composite{Number: 2, Parts: []index.Part{{Field: FieldTown}}, Selective: true})
		config := NodeConfig(t.TempDir())
		config.Profiles = map[record.Table]*index.Profile{record.Demographics: profile}
		n := StartNode(t, config)
		defer CloseNode(t, n)
		writes := []base.BatchTxn{{Subject: "rare", Rule: PutBy(profile, "rare", "quincey", "leeds")}}
		for i := range candidates.WideFrom + 100 {
			subject := record.Subject(fmt.Sprint("s", i))
			writes = append(writes, base.BatchTxn{Subject: subject, Rule: PutBy(profile, subject, "smith", "leeds")})
		}
		for _, result := range n.UpdateAll(t.Context(), writes) {
			if result.Err != nil {
				t.Fatal(result.Err)
			}
		}
		q := inTown("quincey", "leeds")
		q.Profile, q.Any, q.Narrow, q.MaxPostings = profile, q.Narrow, nil, candidates.WideFrom+50
		if found, err := n.Search(t.Context(), q, base.Freshness{}); err != nil || len(found.Matches) != 1 {
			t.Errorf("found %v, %v; want one match", found.Matches, err)
		}
	})
}
