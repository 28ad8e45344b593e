package clustertest

import (
	"fmt"
	"slices"
	"testing"

	"vertebra/cluster"
	"vertebra/storage"
	"vertebra/storage/record"
)

// CheckDirectory searches for each patient of [Populate] by name, both before and after waiting for the node's
// directory of postings to be complete. The node needs at least three data shards.
func CheckDirectory(t *testing.T, n *cluster.Node, people int) {
	t.Helper()
	for range 2 {
		for i := range people {
			found, _ := Find(t, n, FieldName, fmt.Sprint("name", i), 10)
			if !slices.Equal(found, []string{fmt.Sprint("s", i)}) {
				t.Fatalf("a search for name%d found %q", i, found)
			}
		}
		Until(t, "the directory is complete", func() bool { return rulesOutAllShards(t, n) })
	}
}

// rulesOutAllShards reports whether the directory shows that no local shard has a name that is never used.
func rulesOutAllShards(t *testing.T, n *cluster.Node) bool {
	var views []*storage.View
	for _, s := range n.Table().Shards()[1:] {
		if r := s.Local(); r != nil {
			v, err := r.State.LazyView(r.State.AppliedIndex())
			NoError(t, err)
			views = append(views, v)
		}
	}
	group, err := storage.GroupViews(views)
	NoError(t, err)
	defer group.Close()
	holders, err := group.Holders(record.FieldNameAndBirth, []byte("unused"), []byte("unused~"))
	NoError(t, err)
	return !slices.ContainsFunc(views, holders.MayInclude)
}
