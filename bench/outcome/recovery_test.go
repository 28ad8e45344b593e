package outcome

import (
	"math/rand/v2"
	"testing"
)

// seconds returns a series of 100 reads per second with a p99 of 1 ms.
func seconds(n int) Series {
	s := Series{Name: "patient-read", Kind: KindRead, DataCentre: "dc1"}
	for range n {
		s.Count, s.Errors = append(s.Count, 100), append(s.Errors, 0)
		s.P50, s.P99, s.Max = append(s.P50, 500), append(s.P99, 1000), append(s.Max, 2000)
	}
	return s
}

func recoveryOf(s Series) Recovery {
	run := Run{Timeline: Timeline{Operations: []Series{s}}, Marks: []FaultMarker{{At: 20.3, Until: 25, What: "kill", Text: "kill leader n1"}}}
	return run.Recoveries()[0]
}

func TestRecovery(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(s Series)
		want  Recovery
	}{
		"nobody noticed": {func(Series) {}, Recovery{Recovered: true, Usual: 1000, Worst: 1000}},
		"an outage": {func(s Series) {
			for i := 20; i < 23; i++ {
				s.Count[i], s.Errors[i], s.P99[i] = 0, 7, 0
			}
			s.P99[23] = 1_500_000
		}, Recovery{Recovered: true, Usual: 1000, Errors: 21, Silent: 3, Worst: 1_500_000, Normal: 3.7}},
		"errors when it is taken back": {func(s Series) { s.Errors[26] = 1 },
			Recovery{Recovered: true, Usual: 1000, Errors: 1, Worst: 1000, Normal: 6.7}},
		"fewer answers to the end": {func(s Series) {
			for i := 20; i < len(s.Count); i++ {
				s.Count[i] = 40
			}
		}, Recovery{Usual: 1000, Worst: 1000, Normal: 18.7}},
	} {
		s := seconds(40)
		c.spoil(s)
		got := recoveryOf(s)
		c.want.Mark, c.want.Kind, c.want.DataCentre = got.Mark, KindRead, "dc1"
		got.Normal = float64(int(10*got.Normal+0.5)) / 10
		if got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, c.want)
		}
	}
}

// Operations of one kind are combined. One with few samples contributes no p99.
func TestRecoveryOfAKind(t *testing.T) {
	rare := seconds(40)
	rare.Name, rare.Count[21], rare.P99[21], rare.Errors[22] = "person-read", 2, 9_000_000, 3
	run := Run{Timeline: Timeline{Operations: []Series{seconds(40), rare}}, Marks: []FaultMarker{{At: 20, Until: 21, Text: "pause follower n2"}}}
	all := run.Recoveries()
	if len(all) != 1 || all[0].Errors != 3 || all[0].Worst != 1000 || all[0].Normal != 3 {
		t.Errorf("%+v", all)
	}
}

// sparse returns a series with a random number of requests in each second, whose mean is rate.
func sparse(rng *rand.Rand, rate float64) Series {
	s := seconds(40)
	clear(s.Count)
	for at := rng.ExpFloat64() / rate; at < 40; at += rng.ExpFloat64() / rate {
		s.Count[int(at)]++
	}
	return s
}

func TestRecoveryWithoutABaseline(t *testing.T) {
	s := seconds(40)
	for i := range s.Count {
		s.Count[i], s.P99[i] = 7, 80_000
	}
	s.Count[15], s.Count[23] = 12, 12 // only these seconds have a p99
	if got := recoveryOf(s); got.Usual != 0 || got.Worst != 0 || got.Normal != 0 || !got.Recovered {
		t.Errorf("an unaffected series: %+v", got)
	}
}

func TestRecoveryAtLowRatesIgnoresChance(t *testing.T) {
	const runs = 200
	rng := rand.New(rand.NewPCG(1, 2))
	for _, rate := range []float64{0.2, 1, 3, 8, 15} {
		affected, missed := 0, 0
		for range runs {
			s := sparse(rng, rate)
			if recoveryOf(s).Normal > 0 {
				affected++
			}
			clear(s.Count[20:28])
			if recoveryOf(s).Normal < 7 {
				missed++
			}
		}
		if affected > runs/10 {
			t.Errorf("at %v/s, %d of %d undisturbed runs show an effect", rate, affected, runs)
		}
		if rate >= 3 && missed > 0 {
			t.Errorf("at %v/s, %d of %d runs hide a silence of eight seconds", rate, missed, runs)
		}
	}
}
