package requests

import (
	"testing"

	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage/record"
)

// The property tests of package index show that the postings and the engine return only what Query.Matches accepts.
func TestPendingDocumentsOfEveryKindOfQuery(t *testing.T) {
	profile := &index.Profile{Number: 1}
	h := &shard.Host{Profiles: map[record.Table]*index.Profile{record.Demographics: profile}}
	one := func(op index.Op, values ...string) index.Criterion {
		return index.Criterion{Fields: []index.Field{1}, Op: op, Values: values, Edits: 1}
	}
	smith, jones := index.Document{}.With(1, "smith"), index.Document{}.With(1, "jones")
	for name, criterion := range map[string]index.Criterion{
		"equal": one(index.Equal, "smith"), "prefix": one(index.Prefix, "sm"), "range": one(index.Range, "s", "t"),
		"wildcard": one(index.Wildcard, "s*h"), "words": one(index.Words, "smith"), "near": one(index.Near, "smyth"),
		"word prefix": one(index.WordPrefix, "smi"), "or": {Or: []index.Criterion{one(index.Equal, "x"), one(index.Prefix, "s")}},
	} {
		accepts := true
		check := func(index.Document) (index.Match, bool) { return index.Match{}, accepts }
		matches := pendingTest(h, &index.Query{Profile: profile, Any: [][]index.Criterion{{criterion}}, Check: check})
		if !matches(record.Demographics, smith) || matches(record.Demographics, jones) {
			t.Errorf("%s: the match is missed, or the other document accepted", name)
		}
		accepts = false
		if matches(record.Demographics, smith) || !matches(record.Pointers, smith) {
			t.Errorf("%s: Check must decide for the query's own documents, and only for those", name)
		}
	}
}

func TestARecallWaitsForEveryWrite(t *testing.T) {
	var h shard.Host
	h.Workers.Recalled.Profile = &index.Profile{Number: 7}
	recall, other := &index.Query{Profile: &index.Profile{Number: 7}}, &index.Query{Profile: &index.Profile{Number: 1}}
	if scopeOfSearch(&h, recall) != scopeUsual || scopeOfSearch(&h, other) != scopeConflicts {
		t.Error("only a query of the recall index, whose documents are not in the log, must wait for the whole shard")
	}
}
