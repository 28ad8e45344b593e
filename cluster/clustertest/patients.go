package clustertest

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/requests"
	"vertebra/index"
	"vertebra/storage/record"
)

// The tests store patients as "name|town" in the demographics table. Names are indexed by postings, and towns by bleve.
const (
	FieldName index.Field = iota + 1
	FieldTown
	FieldSelf
)

// SearchProfile returns the search profile of the patients.
func SearchProfile() *index.Profile {
	return &index.Profile{
		Number: 1, Name: "test",
		Composites: []index.Composite{
			{Number: record.FieldNameAndBirth, Parts: []index.Part{{Field: FieldName}}, Covers: true},
		},
		Terms: []index.TermSpec{{Field: FieldTown, Kind: index.TermExact}},
	}
}

// PatientKey returns the key of a patient's record.
func PatientKey(subject record.Subject) record.Key {
	return record.Key{Subject: subject, Table: record.Demographics}
}

// Put returns a transaction function that writes the next version of a patient.
func Put(subject record.Subject, name, town string) base.TxnFunc {
	return PutBy(SearchProfile(), subject, name, town)
}

// PutBy is like [Put], with the given search profile.
func PutBy(profile *index.Profile, subject record.Subject, name, town string) base.TxnFunc {
	return func(v record.Reader) (record.Mutation, error) {
		old, _, err := v.Get(PatientKey(subject))
		if err != nil {
			return record.Mutation{}, err
		}
		document := index.Document{}.With(FieldName, name).With(FieldTown, town).With(FieldSelf, string(subject))
		write := record.Write{Key: PatientKey(subject), Version: old.Version + 1, Body: []byte(name + "|" + town), Document: document}
		for _, p := range profile.Postings(document) {
			write.Postings = append(write.Postings, record.Posting(p))
		}
		return record.Mutation{
			Reads:  []record.Read{{Key: write.Key, Version: old.Version}},
			Writes: []record.Write{write},
		}, nil
	}
}

// Update applies a transaction exactly once, retrying across leader changes. If id is zero, it generates one.
func Update(t testing.TB, n *cluster.Node, subject record.Subject, id record.RequestID, rule base.TxnFunc) (d base.TxnResult) {
	t.Helper()
	if id.IsZero() {
		binary.LittleEndian.PutUint64(id[:], rand.Uint64())
		inner := rule
		rule = func(v record.Reader) (record.Mutation, error) {
			m, err := inner(v)
			m.Request = id
			return m, err
		}
	}
	RetryUntilLeader(t, func() (err error) {
		d, err = n.Update(t.Context(), subject, id, rule)
		return err
	})
	return d
}

// Get returns the body and version of a patient's record. The version is 0 if there is none.
func Get(t testing.TB, n *cluster.Node, subject record.Subject, f base.Freshness) (string, uint64) {
	t.Helper()
	var v *cluster.View
	RetryUntilLeader(t, func() (err error) {
		v, err = n.View(t.Context(), subject, f)
		return err
	})
	defer v.Close()
	r, _, err := v.Get(PatientKey(subject))
	if err != nil {
		t.Fatal(err)
	}
	return string(r.Body), r.Version
}

// Find returns the subjects whose field has a value, and whether there are more than limit.
func Find(t testing.TB, n *cluster.Node, field index.Field, value string, limit int) ([]string, bool) {
	t.Helper()
	q, err := ParseQuery(fmt.Appendf(nil, "%d %d %s", limit, field, value))
	if err != nil {
		t.Fatal(err)
	}
	var found requests.SearchResult
	RetryUntilLeader(t, func() (err error) {
		found, err = n.Search(t.Context(), q, base.Freshness{})
		return err
	})
	var subjects []string
	for _, m := range found.Matches {
		subjects = append(subjects, m.Subject)
	}
	return subjects, found.TooMany
}

// ParseQuery builds a single-field query from "limit field value".
func ParseQuery(args []byte) (*index.Query, error) {
	var limit int
	var field index.Field
	var value string
	if _, err := fmt.Sscan(string(args), &limit, &field, &value); err != nil {
		return nil, err
	}
	return &index.Query{
		Profile: SearchProfile(), Name: "test", Args: args, Limit: limit,
		Any: [][]index.Criterion{{{Fields: []index.Field{field}, Op: index.Equal, Values: []string{value}}}},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(FieldSelf), Score: 1}, true
		},
	}, nil
}

// Populate writes the patients s0, s1 and so on, named name0, name1 and so on, who all live in leeds.
func Populate(t testing.TB, n *cluster.Node, people int) {
	t.Helper()
	for i := range people {
		Update(t, n, record.Subject(fmt.Sprint("s", i)), record.RequestID{}, Put(record.Subject(fmt.Sprint("s", i)), fmt.Sprint("name", i), "leeds"))
	}
}

// CheckAllPatients checks that every node reads and finds all people.
func CheckAllPatients(t testing.TB, nodes []*cluster.Node, people int) {
	t.Helper()
	for _, n := range nodes {
		for i := range people {
			subject := record.Subject(fmt.Sprint("s", i))
			if body, _ := Get(t, n, subject, base.Freshness{}); body != fmt.Sprintf("name%d|leeds", i) {
				t.Fatalf("%s reads %q of %v", n.Identity().Node, body, i)
			}
		}
		if subjects, _ := Find(t, n, FieldTown, "leeds", people); len(subjects) != people {
			t.Fatalf("%s finds %d of %d by town", n.Identity().Node, len(subjects), people)
		}
		if subjects, _ := Find(t, n, FieldName, "name7", people); len(subjects) != 1 {
			t.Fatalf("%s finds %v by name", n.Identity().Node, subjects)
		}
	}
}
