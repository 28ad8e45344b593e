package archive

import (
	"errors"
	"fmt"
	"testing"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
)

// putJournalled writes a backup at index 12, and a journal object for each span. It returns the last cut.
func putJournalled(t *testing.T, c Cluster, history string, spans ...span) Moment {
	m := Moment{Backup: putFullBackups(t, c, 0)[0]}
	start := m.Backup.Shards[0]
	for i, s := range spans {
		m.Cut = Cut{Time: minute(float64(i + 1)), Shards: []ShardCut{cutAt(c.Chain(start.Chain), s.last)}}
		m.Cut.Shards[0].Journal = JournalRange{
			After: start.EntryID, Backup: m.Backup.ID, Objects: i + 1,
			First: Cut{Time: minute(1)}.JournalName(), Last: m.Cut.JournalName(),
		}
		logged := entries(s.first-1, s.last, history)
		fragments := map[string][]byte{start.Chain: must(EncodeSegment(logged[0].ID(), logged[1:])), "other": {1}}
		check(t, c.PutJournal(t.Context(), m.Backup.ID, []Cut{m.Cut}, fragments))
	}
	return m
}

func TestReplayFromTheJournal(t *testing.T) {
	for name, test := range map[string]struct {
		history string
		spans   []span
		want    error
	}{
		"consecutive":     {"a", []span{{13, 14}, {15, 20}}, nil},
		"overlapping":     {"a", []span{{13, 16}, {13, 14}, {15, 20}}, nil},
		"a gap":           {"a", []span{{13, 14}, {16, 20}}, objstore.ErrMissing},
		"another history": {"b", []span{{13, 20}}, objstore.ErrMissing},
	} {
		ctx, c := t.Context(), must(Open(t.TempDir(), nil)).Cluster("c1")
		putJournalled(t, c, test.history, test.spans...)
		cut := must(c.archive.Find(ctx, Choice{})).Cut
		chain := c.Chain(cut.Shards[0].Chain)
		var got []consensus.RawEntry
		err := must(chain.Contents(ctx)).Replay(ctx, cut.Shards[0], func(some []consensus.RawEntry) error {
			got = append(got, some...)
			return nil
		})
		if !errors.Is(err, test.want) || err == nil && fmt.Sprint(got) != fmt.Sprint(entries(11, 20, "a")) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		for range 2 { // the second leader finds the segment that the first one wrote
			end := must(c.Resume(ctx, cut))[0].Index
			if end != must(chain.Contents(ctx)).End() || (end == 20) != (test.want == nil) {
				t.Errorf("%s: resumed at %d", name, end)
			}
		}
	}
}

func TestMonitorFindsDamageToEveryObject(t *testing.T) {
	ctx, a := t.Context(), must(Open(t.TempDir(), nil))
	c := a.Cluster("c1")
	m := putJournalled(t, c, "a", span{13, 14}, span{15, 16}, span{17, 20})
	chain := c.Chain(m.Cut.Shards[0].Chain)
	for key, folder := range map[string]string{chain.Name: chain.folder, JournalDamage: c.journalFolder(m.Backup.ID)} {
		for _, item := range must(a.store.list(ctx, folder)) {
			name := folder + "/" + item.Name
			sound := must(a.store.get(ctx, name))
			for how, harm := range map[string]func(*Monitor){
				"missing": func(*Monitor) { check(t, a.store.remove(ctx, name)) },
				"corrupt": func(m *Monitor) { flipBit(t, a, name); m.journal = "" },
				"truncated": func(m *Monitor) {
					check(t, overwrite(ctx, a, name, sound[:9]))
					m.journal, m.credit = "", -1<<30 // a change of size must not wait for the rotation
				},
			} {
				var monitor Monitor
				check(t, must(monitor.Check(ctx, c, m)).Err())
				harm(&monitor)
				if damage := must(monitor.Check(ctx, c, m)); len(damage) != 1 || damage[key] == nil {
					t.Errorf("%s is %s: %v", name, how, damage)
				}
				check(t, overwrite(ctx, a, name, sound))
			}
		}
	}
}
