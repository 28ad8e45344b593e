package system

import (
	"context"
	"flag"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/people"
	"vertebra/lab/testenv"
)

var recoveries = flag.Int("recoveries", 1, "how often TestRecoveryUnderLoad destroys two of three nodes")

// TestRecoveryUnderLoad destroys two of three nodes while clients create patients. In every other round the third is
// paused during the last writes. After recovery it must have every patient acknowledged before the time that the
// command printed.
func TestRecoveryUnderLoad(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary := builtBinary(t)
	for round := range *recoveries {
		t.Run("", func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(round), 0))
			nodes := threeNodes(t)
			serveThree(t, binary, nodes)
			rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
			last, lost := nodes[0], nodes[1:]

			ledger := &killLedger{made: people.New(1), names: rand.New(rand.NewPCG(1, 1))}
			var mu sync.Mutex
			acknowledged := map[string]time.Time{}
			more := func(n int) {
				mu.Lock()
				n += len(acknowledged)
				mu.Unlock()
				awaitLong(t, "people are created", func() bool { mu.Lock(); defer mu.Unlock(); return len(acknowledged) >= n })
			}
			ctx, stop := context.WithCancel(t.Context())
			var writers sync.WaitGroup
			defer writers.Wait()
			defer stop()
			for i := range 4 {
				client := newKillClient(t, lost[i%2].process)
				client.ctx = ctx
				writers.Go(func() {
					for ctx.Err() == nil {
						if resp, err := client.send(ledger.newborn()); err == nil && resp.status == http.StatusCreated {
							mu.Lock()
							acknowledged[gjson.Get(resp.body, "id").Str] = time.Now()
							mu.Unlock()
						}
					}
				})
			}
			more(50 + rng.IntN(200))
			if round%2 == 0 {
				if err := last.Signal(syscall.SIGSTOP); err != nil {
					t.Fatal(err)
				}
				more(10 + rng.IntN(50))
			}
			for _, n := range append(lost, last) {
				n.Kill()
			}
			stop()
			writers.Wait()

			began, data := time.Now(), filepath.Join(last.temp, "data")
			output := (&pageWalk{t: t}).must("recover", "--data", data, "--yes")
			row := regexp.MustCompile(`(?m)^1 +\d+ +\d+ +(.* UTC) +3 of 3: n1 n2 n3$`).FindStringSubmatch(output)
			if row == nil {
				t.Fatal(output)
			}
			completeTo, err := time.Parse("2006-01-02 15:04:05.000 MST", row[1])
			if err != nil {
				t.Fatal(err)
			}
			serveProcess(t, binary, last, "--data", data, "--bootstrap-expect", "3", "--join", nodes[0].gossip)
			last.waitReady()
			client := newKillClient(t, last.process)
			if resp, err := client.send(ledger.newborn()); err != nil || resp.status != http.StatusCreated {
				t.Fatalf("a write after the recovery: %+v, %v", resp, err)
			}
			took, promised, missing := time.Since(began), 0, 0
			for number, at := range acknowledged {
				if at.Before(completeTo) {
					promised++
				}
				resp, err := client.send(&killWrite{method: http.MethodGet, path: "/Patient/" + number, id: uuid.NewString()})
				switch {
				case err == nil && resp.status == http.StatusOK:
				case err == nil && resp.status == http.StatusNotFound && !at.Before(completeTo):
					missing++
				default:
					t.Errorf("acknowledged %v before the time that was printed: %+v, %v", completeTo.Sub(at), resp, err)
				}
			}
			t.Logf("a write %v after the command; of %d people it vouched for %d, and %d of the others are missing", took.Round(time.Millisecond), len(acknowledged), promised, missing)
		})
	}
}
