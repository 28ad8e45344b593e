package control

import (
	"errors"
	"testing"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestSetReplicas(t *testing.T) {
	for _, c := range []struct {
		name     string
		from, to int
		force    bool
		readOnly []string
		want     int
	}{
		{"one on each node", 1, 3, false, nil, 3},
		{"more than the nodes", 3, 4, true, nil, 3},
		{"read-only nodes do not count", 1, 3, false, []string{"dc-n3"}, 1},
		{"fewer, but more than the nodes", 5, 4, false, nil, 4},
		{"one", 3, 1, false, nil, 3},
		{"one by force", 3, 1, true, nil, 1},
		{"none", 3, 0, true, nil, 3},
	} {
		body, err := placement.EncodeSettings(placement.Settings{Voters: c.from, ReadingCentres: c.readOnly})
		if err != nil {
			t.Fatal(err)
		}
		group := memoryGroup{recordtest.New(record.Record{Key: settingsKey(), Version: 1, Body: body})}
		err = newSizing(recordStore{group}, threeVoters(), time.Now, nil, nil).SetReplicas(t.Context(), c.to, c.force)
		stored, _, _ := group.Get(settingsKey())
		got, _ := placement.DecodeSettings(stored.Body)
		if got.Voters != c.want || errors.As(err, new(*base.RefusedError)) != (c.want != c.to) {
			t.Errorf("%s: %d voters, want %d; %v", c.name, got.Voters, c.want, err)
		}
	}
}
