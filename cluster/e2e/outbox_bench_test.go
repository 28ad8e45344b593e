package e2e

import (
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

var (
	outboxPeople = flag.Int("outbox-people", 20_000, "how many people, with a subscription of their own each, BenchmarkOutbox has")
	outboxOrgs   = flag.Int("outbox-organisations", 2_000, "how many organisations' subscriptions BenchmarkOutbox has")
	outboxRate   = flag.Int("outbox-rate", 1000, "changes a second of BenchmarkOutbox")
	changesMade  = flag.Int("changes", 5_000, "how many changes BenchmarkOutboxUnderKills makes")
	outboxTime   = flag.Duration("outbox-time", 10*time.Second, "how long BenchmarkOutbox changes people")
)

// areas is a test service in which each organisation subscribes to one area. An event goes to its area's two
// subscribers and to the patient's individual subscribers.
type areas struct {
	mu      sync.RWMutex
	by      map[uint64][]record.Subject
	matched time.Duration
	events  int
}

func (a *areas) Reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.by = map[uint64][]record.Subject{}
}

func (a *areas) Put(key record.Key, body []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	area := areaOf(string(key.Subject))
	a.by[area] = append(a.by[area], record.Subject(body))
}

// areaOf hashes a name to an area. There are two organisations per area.
func areaOf(of string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(of))
	return h.Sum64() % uint64(*outboxOrgs/2)
}

func (a *areas) match(v record.Reader, e jobapi.Event) (out []jobapi.Delivery, err error) {
	began := time.Now()
	body := fmt.Appendf(nil, "%d %s", e.Time, e.Body)
	for r, err := range v.Scan(e.Subject, Subscriptions) {
		if err != nil {
			return nil, err
		}
		out = append(out, jobapi.Delivery{To: record.Subject(r.Body), Body: body})
	}
	a.mu.RLock()
	for _, to := range a.by[areaOf(string(e.Subject))] {
		out = append(out, jobapi.Delivery{To: to, Body: body})
	}
	a.mu.RUnlock()
	a.mu.Lock()
	a.matched, a.events = a.matched+time.Since(began), a.events+1
	a.mu.Unlock()
	return out, nil
}

func (a *areas) deliver(v record.Reader, to record.Subject, deliveries []jobapi.Delivery, now time.Time) (m record.Mutation, err error) {
	for _, d := range deliveries {
		m.Appends = append(m.Appends, record.Append{Key: record.Key{Subject: to, Table: Letters}, Body: d.Body})
	}
	return m, nil
}

// BenchmarkOutbox measures the latency from an update to its mailbox deliveries, on three nodes.
//
//	go test ./cluster/e2e -run '^$' -bench BenchmarkOutbox -benchtime 1x -outbox-people 1000000 -outbox-organisations 28000 -outbox-time 20s
func BenchmarkOutbox(b *testing.B) {
	var known []*areas // one for each node
	nodes := StartCluster(b, 3, func(c *cluster.Config) {
		a := &areas{by: map[uint64][]record.Subject{}}
		known = append(known, a)
		c.Shards, c.CacheBytes = 3, 256<<20
		c.Outbox = &jobapi.Outbox{Match: a.match, Deliver: a.deliver}
		c.Follow = map[record.Table]jobapi.TableCache{Followed: a}
	})
	fillOutbox(b, nodes[0])
	before := cpuTime()
	began := time.Now()
	change(b, nodes)
	took := time.Since(began)
	if err := nodes[0].Jobs().WaitDelivered(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64((cpuTime()-before)/time.Microsecond)/float64(time.Since(began)/time.Microsecond)*100, "cpu-%")
	b.ReportMetric(float64(took.Milliseconds())/1000, "took-s")
	late := deliveredLate(b, nodes[0])
	b.ReportMetric(float64(len(late)), "deliveries")
	b.ReportMetric(late[len(late)/2], "p50-ms")
	b.ReportMetric(late[len(late)*99/100], "p99-ms")
	b.ReportMetric(late[len(late)-1], "max-ms")
	matched, events := time.Duration(0), 0
	for _, a := range known {
		matched, events = matched+a.matched, events+a.events
	}
	b.ReportMetric(float64(matched.Microseconds())/float64(events), "match-us/event")
}

// fillOutbox stores the area subscriptions in the control group, and individual ones with their patients.
func fillOutbox(b *testing.B, n *cluster.Node) {
	b.Helper()
	fill := func(count int, key func(i int) record.Key, body func(i int) string) {
		writes := map[base.ShardID][]record.Write{}
		var filling sync.WaitGroup
		workers := make(chan struct{}, 8)
		flush := func(id base.ShardID, w []record.Write) {
			workers <- struct{}{}
			filling.Go(func() {
				defer func() { <-workers }()
				m := record.Mutation{Subject: w[0].Key.Subject, Writes: w}
				for range 20 {
					if _, err := n.Table().Shards()[id].Propose(context.Background(), record.Command{Kind: record.KindMutation, Mutation: m}); err == nil {
						return
					}
					<-time.After(time.Second)
				}
				b.Error("not filled")
			})
		}
		for i := range count {
			k := key(i)
			id := n.Table().ShardOf(k.Subject).ID
			writes[id] = append(writes[id], record.Write{Key: k, Version: 1, Body: []byte(body(i))})
			if len(writes[id]) == 500 {
				flush(id, writes[id])
				writes[id] = nil
			}
		}
		for id, w := range writes {
			if len(w) > 0 {
				flush(id, w)
			}
		}
		filling.Wait()
	}
	fill(*outboxOrgs, func(i int) record.Key {
		return record.Key{Subject: record.Subject(fmt.Sprint(record.ControlPrefix, "sub/", i)), Table: Followed}
	}, func(i int) string { return fmt.Sprint("mailbox/", i) })
	fill(*outboxPeople, func(i int) record.Key {
		return record.Key{Subject: record.Subject(fmt.Sprint("s", i)), Table: Subscriptions, Rest: "1"}
	}, func(i int) string { return fmt.Sprint("mailbox/", rand.IntN(*outboxOrgs)) })
}

// change updates patients through all nodes at the configured rate.
func change(b *testing.B, nodes []*cluster.Node) {
	b.Helper()
	total := int(outboxTime.Seconds() * float64(*outboxRate))
	began := time.Now()
	var changing sync.WaitGroup
	for w := range 64 {
		changing.Go(func() {
			for i := w; i < total; i += 64 {
				<-time.After(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(*outboxRate))))
				subject := record.Subject(fmt.Sprint("s", rand.IntN(*outboxPeople)))
				if _, err := nodes[i%3].Update(b.Context(), subject, record.RequestID{}, EmitRule(subject, fmt.Sprint("e", i))); err != nil {
					b.Error(err)
				}
			}
		})
	}
	changing.Wait()
}

// deliveredLate returns the sorted delivery latencies in milliseconds.
func deliveredLate(b *testing.B, n *cluster.Node) (late []float64) {
	b.Helper()
	for i := range *outboxOrgs {
		mailbox := record.Subject(fmt.Sprint("mailbox/", i))
		v, err := n.View(b.Context(), mailbox, base.Freshness{})
		if err != nil {
			b.Fatal(err)
		}
		for r, err := range v.Scan(mailbox, Letters) {
			if err != nil {
				b.Fatal(err)
			}
			var at int64
			if _, err := fmt.Sscan(string(r.Body), &at); err != nil {
				b.Fatal(err)
			}
			late = append(late, float64(r.Time-at)/1000)
		}
		v.Close()
	}
	slices.Sort(late)
	return late
}
