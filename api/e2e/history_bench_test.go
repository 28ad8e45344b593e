//go:build unix

package e2e

import (
	"strings"
	"testing"
	"time"
)

// BenchmarkHistory reports, for each request of the core services, the CPU time for a patient with a long past divided
// by that for a new one. The time is that of all four nodes. Each round adds a little to the past of both, so use a count:
//
//	go test ./api/e2e -run '^$' -bench History -benchtime 30x
func BenchmarkHistory(b *testing.B) {
	c := newHistoryCluster(b, 1)
	c.awaitBackfills()
	near, far := c.rigs()
	near.seed()
	patients := [2]*historyPatient{
		near.newPatient(firstVisitor, history{}),
		near.newPatient(regular, history{prescriptions: 1000, summaries: 500, pointers: 200, versions: 300}),
	}
	b.Run("replica", func(b *testing.B) { near.benchmark(b, patients) })
	b.Run("no-replica", func(b *testing.B) { far.benchmark(b, patients) })
}

// benchmark sends the requests about the two patients in alternating turns.
func (r *historyRig) benchmark(b *testing.B, patients [2]*historyPatient) {
	r.t = b
	used := map[string][2]time.Duration{}
	for b.Loop() {
		for i, p := range patients {
			for _, request := range r.requests(p) {
				before := processCPU(b)
				w := request.send()
				sums := used[request.name]
				sums[i] += processCPU(b) - before
				if w != nil {
					r.expect(w, request.status)
				}
				if w != nil || r.Table().ShardByID(1).Local() != nil {
					used[request.name] = sums
				}
				if request.then != nil {
					request.then()
				}
			}
		}
	}
	for name, sums := range used {
		b.ReportMetric(float64(sums[1])/float64(sums[0]), "x:"+strings.NewReplacer(", ", "/", " ", "-").Replace(name))
	}
}
