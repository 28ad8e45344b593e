package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	measured "vertebra/bench/outcome"
)

const (
	// isolatedCentre is the data centre that is partitioned from the others.
	isolatedCentre = "dc3"
	// cutTimeout is the client timeout in that data centre. It exceeds the node's, so that clients see the rejection.
	cutTimeout = 15 * time.Second
	// cutPause is the delay between a client's requests.
	cutPause = 20 * time.Millisecond
	// partitionWarmUp is how long clients run before the partition.
	partitionWarmUp = 3 * time.Second
	// longBoundSeconds is a max-age that outlasts the partition.
	longBoundSeconds = 300
)

// PartitionResult describes the partition of one data centre and the recovery from it.
type PartitionResult struct {
	Seconds float64 `json:"seconds"`
	// Writes counts the writes that the majority acknowledged. Gaps holds each shard's longest time without one, in
	// milliseconds.
	Writes int64              `json:"writes"`
	Gaps   map[uint32]float64 `json:"longestGapMs"`
	// Bounded and Linearizable describe the reads in the isolated data centre.
	Bounded      []PartitionReads `json:"bounded"`
	Linearizable PartitionReads   `json:"linearizable"`
	// These are the seconds from healing until the data centre can read linearizably from all shards, until it can
	// write to all, and until the cluster is healthy.
	HealedRead  float64 `json:"healedReadSeconds"`
	HealedWrite float64 `json:"healedWriteSeconds"`
	HealedWell  float64 `json:"healedWellSeconds"`
}

// PartitionReads describes the reads in an isolated data centre.
type PartitionReads struct {
	// Bound is the max-age in seconds; 0 is linearizable.
	Bound int `json:"bound"`
	// Served counts successful reads, and Stale those that violated the bound. LastServed is the time from the start of
	// the partition to the last success, and Oldest the largest Age header, both in seconds.
	Served     int64   `json:"served"`
	LastServed float64 `json:"lastServedSeconds"`
	Oldest     float64 `json:"oldestAgeSeconds"`
	Stale      int64   `json:"stale"`
	// Refused counts rejections by reason, and RetryAfter those with that header. Took is their latency.
	Refused    map[string]int64 `json:"refused"`
	RetryAfter int64            `json:"retryAfter"`
	Took       faults.Latency   `json:"refusedAfter"`
}

// ackHistory records when each version of a patient was acknowledged. It is safe for concurrent use.
type ackHistory struct {
	mu       sync.Mutex
	at       []time.Time
	versions []uint64
}

func (k *ackHistory) add(version uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.at, k.versions = append(k.at, time.Now()), append(k.versions, version)
}

// by returns the newest version acknowledged by the given time, or 0.
func (k *ackHistory) by(then time.Time) (version uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, at := range k.at {
		if at.After(then) {
			break
		}
		version = k.versions[i]
	}
	return version
}

// longestGap returns the longest interval without an acknowledgement that ends between began and ended.
func (k *ackHistory) longestGap(began, ended time.Time) (longest time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := began
	for _, at := range append(slices.Clone(k.at), ended) {
		if at.After(began) && !at.After(ended) {
			longest = max(longest, at.Sub(last))
		}
		last = at
	}
	return longest
}

// partitionBench is the state of a partition in progress.
type partitionBench struct {
	*wanBench
	acknowledged map[uint32]*ackHistory
	began        time.Time
	reconnect    func() error // heals the partition
	mu           sync.Mutex
}

// cutOff partitions a data centre under load, and then heals it.
func (m *wanBench) cutOff(ctx context.Context) (seen PartitionResult, err error) {
	c := &partitionBench{wanBench: m, acknowledged: map[uint32]*ackHistory{}}
	for shard := uint32(1); int(shard) <= m.config.Shards; shard++ {
		c.acknowledged[shard] = &ackHistory{}
	}
	limited, end := context.WithCancel(ctx)
	defer end()
	var working sync.WaitGroup
	for shard := range c.acknowledged {
		working.Go(func() { c.write(limited, shard) })
	}
	if err := faults.Sleep(ctx, partitionWarmUp); err != nil {
		return seen, err
	}
	m.config.Logf("%s is cut off", isolatedCentre)
	c.began = time.Now()
	if c.reconnect, err = m.lab.Cut(faults.CutsOf(isolatedCentre, dataCentres[:])); err != nil {
		return seen, err
	}
	if err := faults.Sleep(ctx, faults.NetworkUpdateDelay); err != nil {
		return seen, err
	}
	seen.Bounded = []PartitionReads{{Bound: boundSeconds}, {Bound: longBoundSeconds}}
	for i := range seen.Bounded {
		working.Go(func() { c.read(limited, &seen.Bounded[i], m.shards()) })
	}
	for _, shard := range m.shards() {
		working.Go(func() { c.read(limited, &seen.Linearizable, []uint32{shard}) })
	}
	err = faults.Sleep(ctx, m.distance.Cut)
	end()
	healing := time.Now()
	seen.Seconds = healing.Sub(c.began).Seconds()
	if err == nil {
		err = c.heal(ctx, &seen)
	}
	working.Wait()
	seen.Gaps = map[uint32]float64{}
	for shard, k := range c.acknowledged {
		seen.Gaps[shard] = faults.Milliseconds(k.longestGap(c.began, healing))
		seen.Writes += int64(len(k.versions))
	}
	return seen, err
}

func (m *wanBench) shards() (all []uint32) {
	for shard := range m.config.Shards {
		all = append(all, uint32(shard+1))
	}
	return all
}

// write repeatedly writes one patient of a shard through the majority side.
func (c *partitionBench) write(ctx context.Context, shard uint32) {
	s := c.subjects[place{"", shard}][0]
	dice := rand.New(rand.NewPCG(c.config.Seed, uint64(shard)))
	stay := slices.DeleteFunc(slices.Clone(c.lab.Nodes), func(n *faults.Node) bool { return n.DataCentre == isolatedCentre })
	caller := faults.NewClient(faults.RequestTimeout)
	defer caller.Close()
	for faults.Sleep(ctx, cutPause) == nil {
		r := faults.WriteRequest(s, s.Newest().Version, c.coiner.Name())
		for ctx.Err() == nil {
			a, _ := caller.SendTo(ctx, stay[dice.IntN(len(stay))], r)
			if a.Status == http.StatusOK {
				s.Observe(faults.State{Version: a.Version()})
				c.acknowledged[shard].add(a.Version())
				break
			}
			_ = faults.Sleep(ctx, cutPause) // the loop checks ctx
		}
	}
}

// read reads, in the isolated data centre, the patients that the majority side writes.
func (c *partitionBench) read(ctx context.Context, seen *PartitionReads, shards []uint32) {
	caller, inside, took := faults.NewClient(cutTimeout), c.inside(), measured.NewHistogram()
	defer caller.Close()
	for i := 0; faults.Sleep(ctx, cutPause) == nil; i++ {
		shard := shards[i%len(shards)]
		s := c.subjects[place{"", shard}][0]
		r := faults.ReadRequest(s)
		if seen.Bound > 0 {
			r = faults.BoundedRequest(s, seen.Bound)
		}
		began := time.Now()
		least := c.acknowledged[shard].by(began.Add(-time.Duration(seen.Bound) * time.Second))
		a, err := caller.SendTo(ctx, inside, r)
		if ctx.Err() != nil {
			break // healed meanwhile
		}
		c.enter(seen, a, err, least)
		if a.Status != http.StatusOK {
			took.Record(time.Since(began))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := faults.LatencyOf(took); t.Count > 0 && t.Max > seen.Took.Max {
		seen.Took = t // keep the slowest reader's latency
	}
}

// enter counts a response.
func (c *partitionBench) enter(seen *PartitionReads, a call.Response, err error, least uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.Status == http.StatusOK {
		seen.Served++
		seen.LastServed = max(seen.LastServed, time.Since(c.began).Seconds())
		seen.Oldest = max(seen.Oldest, a.Age().Seconds())
		if a.Version() < least {
			seen.Stale++
		}
		return
	}
	reason := fmt.Sprintf("status %d %s", a.Status, a.Code())
	if err != nil {
		reason = faults.WithoutAddress(err).Error()
	}
	if seen.Refused == nil {
		seen.Refused = map[string]int64{}
	}
	seen.Refused[reason]++
	if a.Header.Get("Retry-After") != "" {
		seen.RetryAfter++
	}
}

// inside returns a node of the isolated data centre.
func (c *partitionBench) inside() *faults.Node {
	i := slices.IndexFunc(c.lab.Nodes, func(n *faults.Node) bool { return n.DataCentre == isolatedCentre })
	return c.lab.Nodes[i]
}

// heal ends the partition, and measures how long the data centre takes to read and write all shards again.
func (c *partitionBench) heal(ctx context.Context, seen *PartitionResult) error {
	c.config.Logf("%s has reconnected", isolatedCentre)
	began := time.Now()
	if err := c.reconnect(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.distance.Timeout)
	defer cancel()
	inside := c.inside()
	if err := c.untilAll(ctx, inside, faults.ReadRequest); err != nil {
		return fmt.Errorf("linearizable reads in %s: %w", isolatedCentre, err)
	}
	seen.HealedRead = time.Since(began).Seconds()
	write := func(s *faults.Subject) call.Request {
		return faults.WriteRequest(s, s.Newest().Version, c.coiner.Name())
	}
	if err := c.untilAll(ctx, inside, write); err != nil {
		return fmt.Errorf("writes in %s: %w", isolatedCentre, err)
	}
	seen.HealedWrite = time.Since(began).Seconds()
	if err := c.lab.WaitHealthy(ctx, c.distance.Timeout); err != nil {
		return err
	}
	seen.HealedWell = time.Since(began).Seconds()
	return nil
}

// untilAll sends one request for every shard, and retries each until it succeeds.
func (c *partitionBench) untilAll(ctx context.Context, through *faults.Node, request func(*faults.Subject) call.Request) error {
	var calling sync.WaitGroup
	for _, shard := range c.shards() {
		calling.Go(func() {
			s := c.subjects[place{through.ID, shard}][0]
			caller := faults.NewClient(time.Second)
			defer caller.Close()
			for r := request(s); ctx.Err() == nil; _ = faults.Sleep(ctx, cutPause) {
				if a, _ := caller.SendTo(ctx, through, r); a.Status == http.StatusOK {
					s.Observe(faults.State{Version: max(a.Version(), s.Newest().Version)})
					return
				}
			}
		})
	}
	calling.Wait()
	return ctx.Err()
}

// writeCutOff writes the results of the partition.
func writeCutOff(b *strings.Builder, seen PartitionResult) {
	longest := 0.0
	for _, gap := range seen.Gaps {
		longest = max(longest, gap)
	}
	fmt.Fprintf(b, "\n%s cut off for %.1f s\n  the others: %d writes, longest time without one in a shard %.0f ms (the others carry on)\n",
		isolatedCentre, seen.Seconds, seen.Writes, longest)
	for _, reads := range append(slices.Clone(seen.Bounded), seen.Linearizable) {
		name, expected := "linearizable reads", "rejected, with Retry-After"
		if reads.Bound > 0 {
			name, expected = fmt.Sprintf("reads of max-age=%d", reads.Bound), fmt.Sprintf("served up to %d s, none stale", reads.Bound)
		}
		fmt.Fprintf(b, "  %s there: %d served, the last %.1f s after the cut, oldest Age %.0f s, %d STALE; %d rejected, %d with Retry-After, after p50 %s ms, max %.0f ms (%s)\n",
			name, reads.Served, reads.LastServed, reads.Oldest, reads.Stale, faults.Sum(reads.Refused), reads.RetryAfter, reads.Took.Median(), reads.Took.Max, expected)
		faults.WriteReasons(b, "    rejected", reads.Refused)
	}
	fmt.Fprintf(b, "  healed: linearizable reads there in all shards after %.2f s, writes after %.2f s, all well after %.2f s\n",
		seen.HealedRead, seen.HealedWrite, seen.HealedWell)
}
