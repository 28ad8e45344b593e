package cluster

import (
	"fmt"
	"testing"

	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage/record"
)

// The planner prefers the selective field, but a search does not read all of a value that proves to be common.
func TestARareNameInALargeTown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		profile := testProfile()
		profile.Composites = append(profile.Composites, index.Composite{Number: 2, Parts: []index.Part{{Field: fieldTown}}, Selective: true})
		config := testConfig(t.TempDir())
		config.Profiles = map[record.Table]*index.Profile{record.Demographics: profile}
		n := startNode(t, config)
		defer closeNode(t, n)
		writes := []BatchTxn{{Subject: "rare", Rule: putBy(profile, "rare", "quincey", "leeds")}}
		for i := range shard.WideFrom + 100 {
			subject := record.Subject(fmt.Sprint("s", i))
			writes = append(writes, BatchTxn{Subject: subject, Rule: putBy(profile, subject, "smith", "leeds")})
		}
		for _, result := range n.UpdateAll(t.Context(), writes) {
			if result.Err != nil {
				t.Fatal(result.Err)
			}
		}
		q := inTown("quincey", "leeds")
		q.Profile, q.Any, q.Narrow, q.MaxPostings = profile, q.Narrow, nil, shard.WideFrom+50
		if found, err := n.Search(t.Context(), q, Freshness{}); err != nil || len(found.Matches) != 1 {
			t.Errorf("found %v, %v; want one match", found.Matches, err)
		}
	})
}
