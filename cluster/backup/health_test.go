package backup

import (
	"testing"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
)

func TestRestorableTimeNeedsRecentCheck(t *testing.T) {
	var h health
	var now time.Time
	// Each backup has one chain, of the same name.
	write := func(id string) { h.wrote(archive.Moment{Backup: archive.Backup{ID: id}, Cut: cutAt(1, id)}, now, now) }
	trust := func(id string) { h.trust(id, now, 10*time.Second) }
	damage := func(id string) { h.addDamage(archive.Damage{id: objstore.ErrMissing}, now) }
	for _, step := range []struct {
		name       string
		second     int64
		do         func(string)
		id         string
		restorable int64
		risks      int
	}{
		{"unchecked", 1, write, "a", 0, 0},
		{"another backup checked", 2, trust, "old", 0, 0},
		{"checked", 3, trust, "a", 1, 0},
		{"shipped", 12, write, "a", 12, 0},
		{"check expired", 13, write, "a", 12, 0},
		{"unused chain damaged", 14, damage, "old", 12, 0},
		{"damaged", 15, damage, "a", 0, 1},
		{"checked while damaged", 16, trust, "a", 0, 1},
		{"chain replaced", 17, write, "b", 17, 0},
		{"journal damaged", 18, damage, archive.JournalDamage, 0, 1},
	} {
		now = time.Unix(step.second, 0)
		step.do(step.id)
		if got := h.report(); max(got.Restorable.Unix(), 0) != step.restorable || len(got.Risks) != step.risks {
			t.Fatalf("%s: %+v", step.name, got)
		}
	}
}
