package bulk

import (
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/storage/record/recordtest"
)

func TestGroupNamesAndCount(t *testing.T) {
	shard := recordtest.New()
	for _, c := range []struct {
		action, id, name string
		status, count    int
	}{
		{"create", "1", "Flu", 200, 1},
		{"create", "1", "Flu", 200, 1},
		{"create", "2", "FLU", 409, 1},
		{"create", "2", "", 200, 2},
		{"create", "3", "", 200, 3},
		{"delete", "1", "", 200, 2},
		{"delete", "1", "", 404, 2},
		{"create", "4", "flu", 200, 3},
	} {
		id := strings.Repeat(c.id, 32)
		status := statusOf(t, apply(shard, func(tx *txn.Tx) error {
			if c.action == "delete" {
				return groups.remove(tx, "app", id)
			}
			return groups.insert(tx, "app", group{label: label{id, c.name}})
		}))
		if count, _, err := itemCounts.Get(shard, groups.key("app", "")); err != nil || status != c.status || count != c.count {
			t.Errorf("%+v: status %d, count %d, %v", c, status, count, err)
		}
	}
}
