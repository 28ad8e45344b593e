package transport

import (
	"context"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// benchPair returns two connected nodes over loopback.
func benchPair(b *testing.B, change func(*Config)) (near, far *Node) {
	c := newTestCluster(b, "a", "b")
	c.overTCP(func(conf *Config) {
		conf.OnCall = func(_ context.Context, _ Peer, _ byte, body []byte) ([]byte, error) { return body, nil }
		conf.Term = func(uint32) (uint64, bool) { return 1, true }
		if change != nil {
			change(conf)
		}
	})
	n := []*Node{}
	for _, name := range c.names {
		conf := c.config(name)
		c.change(&conf)
		node, err := Open(conf)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = node.Close() })
		n = append(n, node)
	}
	if _, err := n[0].Call(b.Context(), "b@1", 1, nil); err != nil {
		b.Fatal(err)
	}
	return n[0], n[1]
}

func BenchmarkCall(b *testing.B) {
	near, _ := benchPair(b, nil)
	body := make([]byte, 100)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := near.Call(b.Context(), "b@1", 1, body); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkCurrentTerm(b *testing.B) {
	near, _ := benchPair(b, nil)
	b.Run("alone", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := near.CurrentTerm(b.Context(), 1, "b@1", "b"); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("parallel", func(b *testing.B) {
		b.ReportAllocs()
		b.SetParallelism(32)
		before := near.Metrics().TermRounds
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				if _, err := near.CurrentTerm(b.Context(), 1, "b@1", "b"); err != nil {
					b.Error(err)
				}
			}
		})
		b.ReportMetric(float64(near.Metrics().TermRounds-before)/float64(b.N), "messages/op")
	})
}

// BenchmarkAppend measures the pipeline alone; the peer stores nothing.
func BenchmarkAppend(b *testing.B) {
	for _, size := range []struct {
		name  string
		bytes int
	}{{"1KiB", 1 << 10}, {"50KiB", 50 << 10}} {
		b.Run(size.name, func(b *testing.B) {
			near, far := benchPair(b, nil)
			to, _ := far.Group(1)
			go func() {
				for {
					select {
					case rpc := <-to.Consumer():
						rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
					case <-to.closed:
						return
					}
				}
			}()
			from, _ := near.Group(1)
			p, err := from.AppendEntriesPipeline("b@1", "b")
			if err != nil {
				b.Fatal(err)
			}
			var responded sync.WaitGroup
			go func() {
				for {
					select {
					case <-p.Consumer():
						responded.Done()
					case <-from.closed:
						return
					}
				}
			}()
			data := make([]byte, size.bytes)
			b.SetBytes(int64(size.bytes))
			b.ReportAllocs()
			for b.Loop() {
				responded.Add(1)
				request := &raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{Index: 1, Term: 1, Data: data}}}
				if _, err := p.AppendEntries(request, &raft.AppendEntriesResponse{}); err != nil {
					b.Fatal(err)
				}
			}
			responded.Wait()
			_ = p.Close()
		})
	}
}

// BenchmarkIdle measures the CPU, frames, heap and goroutines used by 100 idle groups on three nodes, including raft.
func BenchmarkIdle(b *testing.B) {
	for _, commit := range []time.Duration{50 * time.Millisecond, 0} {
		b.Run("commit="+commit.String(), func(b *testing.B) {
			before := heap()
			s := idleShards(b, 100, commit)
			defer s.end()
			for b.Loop() {
				frames, writes := s.traffic()
				start, used := time.Now(), cpuTime(b)
				<-time.After(3 * time.Second)
				took := time.Since(start).Seconds()
				b.ReportMetric((cpuTime(b)-used).Seconds()/took, "cores")
				f, w := s.traffic()
				b.ReportMetric(float64(f-frames)/took, "frames/s")
				b.ReportMetric(float64(w-writes)/took, "writes/s")
			}
			b.ReportMetric(float64(heap()-before)/(1<<20), "heap-MiB")
			b.ReportMetric(float64(runtime.NumGoroutine()), "goroutines")
		})
	}
}

// idleShards returns three nodes over loopback with groups that all have a leader.
func idleShards(b *testing.B, groups int, commit time.Duration) *shards {
	c := newTestCluster(b, "a", "b", "c")
	c.overTCP(nil)
	s := newShards(c)
	s.commit = commit
	for shard := range uint32(groups) {
		for _, name := range c.names {
			s.start(name, shard, c.servers())
		}
	}
	for shard := range uint32(groups) {
		s.catchUp(shard, s.leads(shard, c.names...), c.names...)
	}
	return s
}

// traffic returns the frames that all members have received and their writes.
func (c *testCluster) traffic() (frames, writes int64) {
	for _, m := range c.members {
		now := m.node.Metrics()
		frames, writes = frames+now.FramesIn, writes+now.Writes
	}
	return frames, writes
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse)
}

func cpuTime(b *testing.B) time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
