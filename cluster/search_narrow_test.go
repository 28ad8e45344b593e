package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
)

// narrowProfile returns a newer profile whose terms narrow a name search by town, and which also indexes names in upper
// case.
func narrowProfile() *index.Profile {
	profile := SearchProfile()
	profile.Terms = append(profile.Terms, index.TermSpec{Field: FieldName, Kind: index.TermExact, Since: versions.Newest})
	profile.DocumentVersion = versions.Newest
	return profile
}

func narrowToo(c *cluster.Config) {
	c.Profiles = map[record.Table]*index.Profile{record.Demographics: narrowProfile()}
	c.Documents = map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error){
		record.Demographics: func(_ record.Reader, stored record.Record, _ time.Time) (index.Document, error) {
			name, town, _ := strings.Cut(string(stored.Body), "|")
			d := index.Document{}.With(FieldName, name).With(FieldTown, town).With(FieldSelf, string(stored.Key.Subject))
			if name == "ann" {
				d = d.With(FieldName, "ANN")
			}
			return d, nil
		},
	}
}

// inTown returns a query for a name and a town. Postings cover only the name.
func inTown(name, town string) *index.Query {
	is := func(f index.Field, value string) index.Criterion {
		return index.Criterion{Fields: []index.Field{f}, Op: index.Equal, Values: []string{value}}
	}
	return &index.Query{
		Profile: narrowProfile(), Limit: 50,
		Any:    [][]index.Criterion{{is(FieldName, name)}},
		Narrow: [][]index.Criterion{{is(FieldName, name), is(FieldTown, town)}},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(FieldSelf), Score: 1}, d.First(FieldTown) == town
		},
	}
}

// Records written with fewer terms stay searchable throughout reindexing. Afterwards, a search too broad for postings
// uses the new terms, even if the search records are unchanged.
func TestSearchRecordsAreRebuilt(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = candidates.WideFrom + 100
		config := NodeConfig(t.TempDir())
		config.MaxVersion = versions.Oldest
		n := StartNode(t, config)
		asks := make([]base.BatchTxn, people)
		for i := range asks {
			subject, name := record.Subject(fmt.Sprint("s", i)), "smith"
			if i%100 == 0 {
				name = "ann"
			}
			asks[i] = base.BatchTxn{Subject: subject, Rule: Put(subject, name, fmt.Sprint("town", i))}
		}
		for _, resp := range n.UpdateAll(t.Context(), asks) {
			if resp.Err != nil {
				t.Fatal(resp.Err)
			}
		}
		if err := n.Host().Workers.Indexer.Sync(t.Context()); err != nil { // otherwise the new version would index them from the queue
			t.Fatal(err)
		}
		CloseNode(t, n)
		found := func(text, name, town string, want int, narrowly bool) {
			t.Helper()
			before := n.Host().Index.Metrics().Searches
			found, err := n.Search(t.Context(), inTown(name, town), base.Freshness{})
			if err != nil || len(found.Matches) != want {
				t.Errorf("%s: %d called %s are found in %s, %v; want %d", text, len(found.Matches), name, town, err, want)
			}
			if asked := n.Host().Index.Metrics().Searches != before; asked != narrowly {
				t.Errorf("%s: the engine was asked: %v, want %v", text, asked, narrowly)
			}
		}

		narrowToo(&config)
		n = StartNode(t, config)
		found("beside an older build", "smith", "town7", 1, false)
		found("beside an older build", "ANN", "town100", 0, false)
		CloseNode(t, n)

		config.MaxVersion = versions.Newest
		n = StartNode(t, config)
		defer CloseNode(t, n)
		Until(t, "all search records are made again", func() bool {
			return shard.AreAll([]*shard.Replica{n.Table().Shards()[1].Local(), n.Table().Shards()[len(n.Table().Shards())-1].Local()}, func(r *shard.Replica) bool { return r.Jobs.IsReindexed(t.Context()) })
		})
		found("made again", "smith", "town7", 1, true)
		found("made again", "smith", "nowhere", 0, true)
		found("made again", "ANN", "town100", 1, false)
		found("made again", "ann", "town100", 1, false)
		if stored := recordOf(t, n, "s7"); stored.Version != 1 {
			t.Errorf("a person who did not change is version %d", stored.Version)
		}
	})
}
