package edge

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// TestAgeGrows checks that the age is that of the oldest data at the time of the response.
func TestAgeGrows(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		says string
		read []time.Duration // each followed by one second
		old  time.Duration
		told bool
	}{
		{"nothing", nil, 0, false},
		{"one", []time.Duration{2 * s}, 3 * s, true},
		{"the first is the oldest", []time.Duration{3 * s, 3 * s}, 5 * s, true},
		{"the second is the oldest", []time.Duration{s, 7 * s}, 8 * s, true},
		{"proved", []time.Duration{0, 0}, 0, true},
		{"proved in part", []time.Duration{0, 2 * s}, 3 * s, true},
		{"known in part", []time.Duration{2 * s, base.AgeUnknown}, 0, false},
		{"known in the other part", []time.Duration{base.AgeUnknown, 2 * s}, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var a age
			for _, old := range c.read {
				a.observe(old)
				time.Sleep(s)
			}
			if old, reported := a.now(); old != c.old || reported != c.told {
				t.Errorf("%s: %v %v", c.says, old, reported)
			}
		})
	}
}

// agedCluster opens views of a fixed age.
type agedCluster struct {
	Cluster
	old    time.Duration
	opened int
}

func (a *agedCluster) Shard(record.Subject) base.ShardID { return 1 }

func (a *agedCluster) View(context.Context, record.Subject, base.Freshness) (View, error) {
	a.opened++
	return agedView{old: a.old}, nil
}

type agedView struct {
	View
	old time.Duration
}

func (v agedView) Covers(record.Subject) bool { return true }
func (v agedView) Age() time.Duration         { return v.old }
func (v agedView) Close()                     {}

// TestSharedViewAges checks that a shared view ages, and is reopened when it is too old.
func TestSharedViewAges(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		says   string
		old    time.Duration
		asked  base.Freshness
		ages   []time.Duration // of reads a second apart
		opened int
	}{
		{"may be old", s, base.Freshness{Level: base.Bounded, MaxAge: 3 * s}, []time.Duration{s, 2 * s, 3 * s, s}, 2},
		{"proved", 0, base.Freshness{Level: base.Bounded, MaxAge: s}, []time.Duration{0, 0, 0, 0}, 1},
		{"linearizable", 0, base.Freshness{}, []time.Duration{0, 0, 0, 0}, 1},
		{"unknown", base.AgeUnknown, base.Freshness{Level: base.Positioned}, []time.Duration{-1, -1, -1, -1}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			over := &agedCluster{old: c.old}
			shared := &sharedView{cluster: over}
			for i, want := range c.ages {
				if _, _, err := shared.open(t.Context(), "9000000009", c.asked); err != nil || shared.age() != want {
					t.Errorf("%s: read %d is %v old, want %v: %v", c.says, i, shared.age(), want, err)
				}
				time.Sleep(s)
			}
			if over.opened != c.opened {
				t.Errorf("%s: %d views", c.says, over.opened)
			}
		})
	}
}
