package backup

import (
	"encoding/json"
	"testing"
	"time"

	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestTheRegisterKeepsWhatAnArchiveMayNeed(t *testing.T) {
	entry := func(rest string) record.Record {
		key := record.Key{Subject: record.ProtectionRegister, Table: record.Protections, Rest: rest}
		return record.Record{Key: key, Version: 1}
	}
	stored := func(key record.Key, value any) record.Record {
		body, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		return record.Record{Key: key, Version: 1, Body: body}
	}
	having := func(archive, rest string) record.ErasureDestination {
		return record.ErasureDestination{Archive: archive, Cluster: "c1", EarlierProtections: cursorOf(entry(rest))}
	}
	forgotten := having("old", "")
	forgotten.Forgotten = time.Unix(1, 0)
	for _, c := range []struct {
		name         string
		plan         Plan
		destinations []record.ErasureDestination
		deleted      int
	}{
		{"no archive", Plan{}, nil, 3},
		{"the first backup is in progress", Plan{Job: &Job{Archive: "a"}}, nil, 0},
		{"the schedule's archive is no destination yet", Plan{Schedule: &Schedule{Archive: "a"}}, nil, 0},
		{"one archive is behind", Plan{}, []record.ErasureDestination{having("a", "\x03"), having("b", "\x01")}, 1},
		{"a new archive", Plan{}, []record.ErasureDestination{having("a", "\x03"), having("b", "")}, 0},
		{"a forgotten archive", Plan{}, []record.ErasureDestination{having("a", "\x02"), forgotten}, 2},
	} {
		control := recordtest.New(entry("\x01"), entry("\x02"), entry("\x03"),
			stored(PlanKey(), c.plan), stored(record.ErasureDestinationsKey(), c.destinations))
		if m, err := trimProtections(control, "c1"); err != nil || len(m.Writes) != c.deleted {
			t.Errorf("%s: deletes %d entries, want %d; %v", c.name, len(m.Writes), c.deleted, err)
		}
	}
}
