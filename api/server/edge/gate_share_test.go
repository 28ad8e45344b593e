package edge

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// supplier is an application that sends requests of each class at a fixed rate.
type supplier struct {
	name      string
	perSecond [readClasses]float64
	weight    float64
}

func (s supplier) offered() float64 { return s.perSecond[0] + s.perSecond[1] }

// share sends the suppliers' requests, and returns the admitted rate of each.
func (n *busyNode) share(random *rand.Rand, during time.Duration, suppliers []supplier) []float64 {
	const tick = 5 * time.Millisecond
	done := make([]float64, len(suppliers))
	var calls sync.WaitGroup
	for range during / tick {
		time.Sleep(tick)
		synctest.Wait() // requests that end at this instant leave first, so that the seed alone decides the result
		for _, at := range random.Perm(len(suppliers)) {
			for c, rate := range suppliers[at].perSecond {
				for range poisson(random, rate*tick.Seconds()) {
					f, err := n.enter(class(c), suppliers[at].name)
					if err != nil {
						continue
					}
					done[at]++
					took := time.Duration(n.occupied()) * n.work
					calls.Go(func() {
						time.Sleep(took)
						n.leave(class(c), f)
					})
				}
			}
		}
	}
	calls.Wait()
	for i := range done {
		done[i] /= during.Seconds()
	}
	return done
}

func poisson(random *rand.Rand, mean float64) (n int) {
	for p := random.Float64(); p > math.Exp(-mean); n++ {
		p *= random.Float64()
	}
	return n
}

// TestNoSupplierStarves checks that under overload each supplier gets at least two thirds of its demand or weighted
// share, and that the node stays busy.
func TestNoSupplierStarves(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 3))
				const capacity = 1000.0 // requests per second
				suppliers := make([]supplier, 2+random.IntN(12))
				weights, offered := 0.0, 0.0
				for i := range suppliers {
					s := supplier{name: fmt.Sprint("app", i), weight: float64(1 + random.IntN(3))}
					most := 300 * math.Exp(2*random.NormFloat64()) // a few send a hundred times what others do
					for c := range s.perSecond {
						s.perSecond[c] = min(2500, most*random.Float64())
					}
					suppliers[i], weights, offered = s, weights+s.weight, offered+s.offered()
				}
				suppliers[0].perSecond = [readClasses]float64{3000, 1500} // one of them floods
				n := newBusyNode(4096, time.Millisecond)
				n.weightOf = func(name string) float64 {
					for _, s := range suppliers {
						if s.name == name {
							return s.weight
						}
					}
					return 1
				}
				n.share(random, 4*time.Second, suppliers)
				done := n.share(random, 10*time.Second, suppliers)
				all := 0.0
				for i, s := range suppliers {
					all += done[i]
					if fair := capacity * s.weight / weights; done[i] < 0.65*min(s.offered(), fair) {
						t.Errorf("%s asks for %.0f of %.0f and gets %.0f; its share is %.0f", s.name, s.offered(), offered, done[i], fair)
					}
				}
				if all < 0.75*capacity {
					t.Errorf("%.0f calls a second of %.0f: the node idles", all, capacity)
				}
			})
		})
	}
}

func TestOneSupplierAloneHasTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newBusyNode(4096, time.Millisecond)
		random := rand.New(rand.NewPCG(1, 2))
		alone := []supplier{{name: "a", perSecond: [readClasses]float64{2000, 1000}}}
		beside := append(alone, supplier{name: "b", perSecond: [readClasses]float64{20, 0}})
		n.share(random, 3*time.Second, alone)
		if done := n.share(random, 5*time.Second, alone); done[0] < 850 {
			t.Errorf("%.0f calls a second alone", done[0])
		}
		n.share(random, time.Second, beside)
		if done := n.share(random, 5*time.Second, beside); done[0] < 800 || done[1] < 18 {
			t.Errorf("%.0f calls a second beside one of 20 calls, which has %.1f", done[0], done[1])
		}
	})
}

// TestStreamsTakeTurns checks that two waiting flows alternate, regardless of their queue lengths.
func TestStreamsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(Limits{Concurrent: 8, CoreWait: time.Second}, func() time.Duration { return 0 }, func(int, time.Duration) {})
		var mu sync.Mutex
		done := map[string]int{}
		var all sync.WaitGroup
		for name, calls := range map[string]int{"large": 500, "small": 50} {
			for range calls {
				all.Go(func() {
					f, err := g.queue(t.Context(), classBounded, name)
					if err != nil {
						t.Error(err)
						return
					}
					time.Sleep(time.Millisecond)
					mu.Lock()
					if done[name]++; name == "small" && done[name] == 50 && done["large"] > 120 {
						t.Errorf("%d of the large one's before all of the small one's", done["large"])
					}
					mu.Unlock()
					g.leave(classBounded, f)
				})
			}
			synctest.Wait()
		}
		all.Wait()
		if g.total() != 0 || len(g.queued) != 0 {
			t.Errorf("%v inside, %d lines", g.inside, len(g.queued))
		}
	})
}

// TestPermitMovesToTheAuthenticatedApplication checks that an anonymous permit moves to the authenticated application, unless that
// has used up its share.
func TestPermitMovesToTheAuthenticatedApplication(t *testing.T) {
	g := newGate(Limits{Concurrent: 100, CoreWait: time.Second}, func() time.Duration { return 0 }, func(int, time.Duration) {})
	f, err := g.enter(classRead, "")
	if err != nil {
		t.Fatal(err)
	}
	if f, err = g.move(classRead, f, "a"); err != nil || f.name != "a" || f.inside[classRead] != 1 || g.flows[""].inside[classRead] != 0 || g.total() != 1 {
		t.Fatal(f, err)
	}
	g.level[classBounded] = 1
	other, err := g.enter(classRead, "")
	if err != nil {
		t.Fatal(err)
	}
	if stays, err := g.move(classRead, other, "a"); err != ErrTooManyCalls || stays != other {
		t.Error(stays, err)
	}
	g.leave(classRead, other)
	g.leave(classRead, f)
	if g.total() != 0 {
		t.Error("places are lost")
	}
}

func BenchmarkGate(b *testing.B) {
	g := newGate(Limits{Concurrent: 4096, CoreWait: time.Second}, func() time.Duration { return 0 }, func(int, time.Duration) {})
	for i := range 100 {
		_, _ = g.enter(classRead, fmt.Sprint("app", i))
	}
	b.ReportAllocs()
	for b.Loop() {
		f, err := g.enter(classRead, "app7")
		if err != nil {
			b.Fatal(err)
		}
		g.leave(classRead, f)
	}
}
