package quota_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"vertebra/api/server/quota"
)

// clock is a time that a test moves.
type clock struct{ at time.Time }

func (c *clock) now() time.Time { return c.at }

func newClock() *clock { return &clock{time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)} }

func rate(t testing.TB, text string) quota.Rate {
	t.Helper()
	r, err := quota.ParseRate(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestParseRate(t *testing.T) {
	for text, want := range map[string]quota.Rate{
		"300/1m": {Requests: 300, Interval: time.Minute}, "90000/60s": {Requests: 90000, Interval: time.Minute},
		"1/2h": {Requests: 1, Interval: 2 * time.Hour}, "5/31d": {Requests: 5, Interval: 31 * 24 * time.Hour}, "none": {}, "": {},
	} {
		if got := rate(t, text); got != want {
			t.Errorf("%s is %v", text, got)
		}
	}
	for _, text := range []string{"300", "300/m", "0/1m", "-1/1m", "1/0m", "1/32d", "1/1w", "/1m", "1/-1m", "9999999999/1m", "1/9999999999999s", "1/1m1m"} {
		if got, err := quota.ParseRate(text); !errors.Is(err, quota.ErrBadRate) {
			t.Errorf("%s is %v", text, got)
		}
	}
	if words := rate(t, "300/60s").Describe(); words != "300 requests every 1 minute(s)" {
		t.Error(words)
	}
	text, err := json.Marshal(quota.Limits{Application: quota.Limit{Quota: rate(t, "300/1m"), Spike: 5}})
	var back quota.Limits
	if err != nil || string(text) != `{"application":{"quota":"300/1m","spike":5}}` || json.Unmarshal(text, &back) != nil || back.Application.Quota.Requests != 300 {
		t.Error(string(text), err, back)
	}
}

// Exactly the quota is admitted in each window, and every verdict reports the remainder.
func TestQuota(t *testing.T) {
	at := newClock()
	l := quota.NewLedger(at.now)
	limits := &quota.Limits{Application: quota.Limit{Quota: rate(t, "3/1m")}}
	ask := quota.Request{Application: "a", Service: "demographics", Operation: "demographics/ReadPatient"}
	at.at = at.at.Add(50 * time.Second)
	for left := 2; left >= 0; left-- {
		if v := l.Take(limits, ask); v.Exceeded != quota.KindNone || v.Remaining != int64(left) || v.Reset != 10*time.Second {
			t.Fatalf("%+v", v)
		}
	}
	if v := l.Take(limits, ask); v.Exceeded != quota.KindQuota || v.RetryAfter != 10*time.Second || v.Quota.Requests != 3 {
		t.Errorf("%+v", v)
	}
	other := ask
	other.Application = "b"
	if l.Take(limits, other).Exceeded != quota.KindNone {
		t.Error("another application pays for it")
	}
	at.at = at.at.Add(10 * time.Second)
	if v := l.Take(limits, ask); v.Exceeded != quota.KindNone || v.Remaining != 2 {
		t.Errorf("in the next minute: %+v", v)
	}
	own := ask
	own.Application, own.Own = "c", quota.Limit{Quota: rate(t, "1/1m")}
	if l.Take(limits, own).Exceeded != quota.KindNone || l.Take(limits, own).Exceeded != quota.KindQuota {
		t.Error("an application's own quota does not count")
	}
}

// A burst of one second's requests is admitted, and then a steady rate. A clock that moves backwards adds no tokens.
func TestSpike(t *testing.T) {
	at := newClock()
	l := quota.NewLedger(at.now)
	limits := &quota.Limits{Operations: map[string]quota.Limit{"demographics/CreatePatient": {Spike: 3}}, Services: map[string]quota.Limit{"summaries": {Spike: 5}}}
	create := quota.Request{Application: "a", Service: "demographics", Operation: "demographics/CreatePatient"}
	for range 3 {
		if v := l.Take(limits, create); v.Exceeded != quota.KindNone {
			t.Fatalf("%+v", v)
		}
	}
	create.Application = "b"
	if v := l.Take(limits, create); v.Exceeded != quota.KindOperation || v.RetryAfter > 334*time.Millisecond || v.RetryAfter < 333*time.Millisecond {
		t.Errorf("a fourth in a second: %+v", v)
	}
	read := quota.Request{Application: "a", Service: "demographics", Operation: "demographics/ReadPatient"}
	if l.Take(limits, read) != (quota.Verdict{}) {
		t.Error("what nobody limits")
	}
	at.at = at.at.Add(-time.Hour)
	if l.Take(limits, create).Exceeded != quota.KindOperation {
		t.Error("a clock that goes back fills the bucket")
	}
	at.at = at.at.Add(334 * time.Millisecond)
	if l.Take(limits, create).Exceeded != quota.KindNone || l.Take(limits, create).Exceeded != quota.KindOperation {
		t.Error("a third of a second brings one")
	}
	in := func(within time.Duration) (n int) {
		for end := at.at.Add(within); at.at.Before(end); at.at = at.at.Add(10 * time.Millisecond) {
			if l.Take(limits, quota.Request{Application: "a", Service: "summaries", Operation: "summaries/Find"}).Exceeded == quota.KindNone {
				n++
			}
		}
		return n
	}
	if n := in(10 * time.Second); n < 54 || n > 55 {
		t.Errorf("%d in ten seconds at five a second and five at once", n)
	}
}

// fleet is the nodes of a cluster, each with a ledger.
type fleet struct {
	clock   *clock
	ledgers []*quota.Ledger
}

func newFleet(nodes int) *fleet {
	f := &fleet{clock: newClock()}
	for range nodes {
		f.ledgers = append(f.ledgers, quota.NewLedger(f.clock.now))
	}
	return f
}

// exchange exchanges reports between all nodes.
func (f *fleet) exchange() {
	for from, l := range f.ledgers {
		reported := l.Report()
		for to, other := range f.ledgers {
			if to != from {
				other.Merge(fmt.Sprint("n", from), reported)
			}
		}
	}
	for _, l := range f.ledgers {
		l.ExpirePeers()
	}
}

// With requests randomly redistributed over the nodes each second, quotas and spike limits hold within the documented
// error, and are not underused.
func TestQuotaHoldsOverTheCluster(t *testing.T) {
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 7))
		nodes := 1 + random.IntN(5)
		f := newFleet(nodes)
		n, spike := 200+random.IntN(2000), 20+random.IntN(200)
		limits := &quota.Limits{Application: quota.Limit{Quota: rate(t, fmt.Sprintf("%d/1m", n)), Spike: spike}}
		offered := spike + random.IntN(4*spike) // per second, above the limit
		weights := make([]float64, nodes)
		used, inSecond, worstSecond := 0, 0, 0
		const tick = 10 * time.Millisecond
		for step := range int(time.Minute / tick) {
			if step%100 == 0 {
				for i := range weights {
					weights[i] = random.ExpFloat64()
				}
				worstSecond = max(worstSecond, inSecond)
				inSecond = 0
			}
			if step%25 == 0 {
				f.exchange()
			}
			for range offered / 100 {
				if f.ledgers[drawn(random, weights)].Take(limits, quota.Request{Application: "a"}).Exceeded == quota.KindNone {
					used++
					inSecond++
				}
			}
			f.clock.at = f.clock.at.Add(tick)
		}
		if over := used - n; over > spike/4*nodes+nodes {
			t.Errorf("seed %d, %d nodes: %d of %d, over by %d with %d a second", seed, nodes, used, n, over, spike)
		}
		if allowed := min(n, 60*min(spike, offered/100*100)); used < allowed*8/10 {
			t.Errorf("seed %d, %d nodes: %d of %d are let in", seed, nodes, used, allowed)
		}
		if worstSecond > 3*spike+nodes {
			t.Errorf("seed %d, %d nodes: %d in a second of %d", seed, nodes, worstSecond, spike)
		}
	}
}

func drawn(random *rand.Rand, weights []float64) int {
	sum := 0.0
	for _, w := range weights {
		sum += w
	}
	at := random.Float64() * sum
	for i, w := range weights {
		if at -= w; at < 0 {
			return i
		}
	}
	return len(weights) - 1
}

// A stopped node's usage counts until the window ends, but it loses its share of the spike limit.
func TestANodeThatIsGone(t *testing.T) {
	f := newFleet(2)
	limits := &quota.Limits{Application: quota.Limit{Quota: rate(t, "100/1m"), Spike: 50}}
	ask := quota.Request{Application: "a"}
	for range 40 {
		f.ledgers[1].Take(limits, ask)
	}
	f.ledgers[0].Take(limits, ask)
	f.ledgers[0].Merge("n1", f.ledgers[1].Report())
	burst := func() (n int) {
		for f.ledgers[0].Take(limits, ask).Exceeded == quota.KindNone {
			n++
		}
		return n
	}
	if n := burst(); n > 5 {
		t.Errorf("%d at once where the other asks for forty times as much", n)
	}
	for range 20 {
		f.clock.at = f.clock.at.Add(250 * time.Millisecond)
		f.ledgers[0].ExpirePeers()
	}
	used := burst()
	for range 10 {
		f.clock.at = f.clock.at.Add(time.Second)
		used += burst()
	}
	if used < 50 || used > 59 {
		t.Errorf("%d of the 100 that 40 and the first few were taken of", used)
	}
	f.clock.at = f.clock.at.Add(time.Minute)
	f.ledgers[0].ExpirePeers()
	if n := burst(); n != 50 {
		t.Errorf("%d in the next minute", n)
	}
	f.clock.at = f.clock.at.Add(2 * time.Minute)
	if reported := f.ledgers[0].Report(); string(reported) != "[]" || !f.ledgers[0].Idle() {
		t.Errorf("kept: %s", reported)
	}
}

// An exhausted quota survives a rolling restart, and resets with the next window.
func TestQuotaAfterRollingRestarts(t *testing.T) {
	f := newFleet(3)
	limits := &quota.Limits{Application: quota.Limit{Quota: rate(t, "90/1d")}}
	in := func(most int) (n int) {
		for _, l := range f.ledgers {
			for range most {
				if l.Take(limits, quota.Request{Application: "a"}).Exceeded == quota.KindNone {
					n++
				}
			}
		}
		f.exchange()
		return n
	}
	restart := func() {
		for i := range f.ledgers {
			f.ledgers[i] = quota.NewLedger(f.clock.now)
			f.exchange()
			f.exchange()
		}
	}
	for _, most := range []int{10, 15} {
		if n := in(most); n != 3*most {
			t.Fatalf("%d are let in", n)
		}
		restart()
	}
	if n := in(5); n != 15 {
		t.Errorf("%d of the last 15 are let in", n)
	}
	restart()
	if n := in(30); n != 0 {
		t.Errorf("%d are let in that were used up", n)
	}
	f.clock.at = f.clock.at.Add(24 * time.Hour)
	if n := in(30); n != 90 {
		t.Errorf("%d on the next day", n)
	}
	f.clock.at = f.clock.at.Add(48 * time.Hour)
	f.exchange()
	if reported := f.ledgers[0].Report(); string(reported) != "[]" {
		t.Errorf("kept: %s", reported)
	}
}

// No report can crash a ledger.
func FuzzMerge(f *testing.F) {
	f.Add([]byte(`[{"a":"a","p":"summaries","w":29402000,"u":3,"i":60000000000,"d":1.5}]`))
	f.Add([]byte(`[{"a":"a","w":29402000,"i":60000000000,"l":{"n1":3,"n2":-1}}]`))
	f.Add([]byte(`[{"u":-1},{"d":-1},{"i":-5,"u":1},{"d":1e308},{"d":1e308,"a":"a"}]`))
	f.Fuzz(func(t *testing.T, reported []byte) {
		at := newClock()
		l := quota.NewLedger(at.now)
		limits := &quota.Limits{Application: quota.Limit{Spike: 5, Quota: quota.Rate{Requests: 10, Interval: time.Minute}}}
		for range 2 {
			l.Merge("n1", reported)
			if v := l.Take(limits, quota.Request{Application: "a"}); v.Remaining > 10 || v.RetryAfter < 0 {
				t.Fatalf("%+v", v)
			}
			l.Merge("n2", l.Report())
			at.at = at.at.Add(time.Hour)
			l.ExpirePeers()
		}
	})
}

func BenchmarkTake(b *testing.B) {
	limits := quota.Limits{
		All: quota.Limit{Spike: 1_000_000_000}, Application: quota.Limit{Quota: quota.Rate{Requests: 1_000_000_000, Interval: time.Minute}, Spike: 1_000_000_000},
		Services: map[string]quota.Limit{"demographics": {Quota: quota.Rate{Requests: 1_000_000_000, Interval: time.Minute}}},
	}
	ask := quota.Request{Application: "a", Service: "demographics", Operation: "demographics/ReadPatient"}
	for name, limits := range map[string]*quota.Limits{"none": {}, "application": {Application: limits.Application}, "all": &limits} {
		b.Run(name, func(b *testing.B) {
			l := quota.NewLedger(time.Now)
			b.ReportAllocs()
			for b.Loop() {
				if l.Take(limits, ask).Exceeded != quota.KindNone {
					b.Fatal("refused")
				}
			}
		})
	}
}

// A request counts against the limits of its counterparts, but only once against each.
func TestCounterparts(t *testing.T) {
	two := quota.Limit{Quota: rate(t, "2/1m")}
	request := quota.Request{Application: "a", Service: "locator", Operation: "locator/Get"}
	patient := quota.Counterpart{Service: "demographics", Operation: "demographics/ReadPatient"}
	coverage := quota.Counterpart{Service: "demographics", Operation: "demographics/ReadCoverage"}
	for name, c := range map[string]struct {
		limits quota.Limits
		spike  int
		want   quota.Kind
	}{
		"all":           {limits: quota.Limits{All: two}, want: quota.KindAll},
		"application":   {limits: quota.Limits{Application: two}, want: quota.KindQuota},
		"own service":   {limits: quota.Limits{Services: map[string]quota.Limit{"locator": two}}, want: quota.KindQuota},
		"service":       {limits: quota.Limits{Services: map[string]quota.Limit{"demographics": two}}, want: quota.KindQuota},
		"other service": {limits: quota.Limits{Services: map[string]quota.Limit{"summaries": two}}, want: quota.KindNone},
		"operation":     {limits: quota.Limits{Operations: map[string]quota.Limit{patient.Operation: two}}, want: quota.KindOperation},
		"default spike": {spike: 2, want: quota.KindSpike},
	} {
		l := quota.NewLedger(newClock().now)
		patient.Spike, coverage.Spike = c.spike, c.spike
		for i, want := range []quota.Kind{quota.KindNone, quota.KindNone, c.want} {
			if got := l.Take(&c.limits, request, patient, coverage, patient).Exceeded; got != want {
				t.Errorf("%s, request %d: exceeded %s, want %s", name, i, got, want)
			}
		}
	}
}
