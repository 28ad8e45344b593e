package transfer

import (
	"context"
	"net"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// BenchmarkPull transfers 200,000 records of 1.5 KB, or TRANSFER_RECORDS if set, between two directories over a local
// socket. The CPU time covers both ends, including flushes.
func BenchmarkPull(b *testing.B) {
	records := 200_000
	if n, err := strconv.Atoi(os.Getenv("TRANSFER_RECORDS")); err == nil {
		records = n
	}
	store, shard := benchShard(b, records)
	defer store.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	defer listener.Close()
	b.ReportAllocs()
	for b.Loop() {
		source := NewSource(SourceConfig{Open: func(storage.ShardID) (*storage.Snapshot, error) { return shard.Snapshot() }})
		go serveBench(source, listener)
		to, err := storage.Open(b.TempDir(), storage.Options{})
		must(b, err)
		start, processor := time.Now(), processorTime(b)
		var planned time.Time
		var received uint64
		i, m, err := Pull(b.Context(), dialBench(listener), to, PullRequest{Shard: testShard}, func(p Progress) {
			if planned.IsZero() {
				planned = time.Now()
			}
			received = p.Received
		})
		must(b, err)
		took, parts, used := time.Since(start), time.Since(planned), processorTime(b)-processor
		_, err = i.Commit(nil)
		must(b, err)
		raw := float64(m.Bytes())
		b.ReportMetric(raw/1e6/took.Seconds(), "MB/s")
		b.ReportMetric(raw/1e6/parts.Seconds(), "parts-MB/s")
		b.ReportMetric(float64(records)/took.Seconds(), "records/s")
		b.ReportMetric(float64(used)/float64(records)/1e3, "cpu-µs/record")
		b.ReportMetric(planned.Sub(start).Seconds(), "plan-s")
		b.ReportMetric(raw/1e6, "raw-MB")
		b.ReportMetric(float64(received)/1e6, "sent-MB")
		must(b, to.Close())
		must(b, source.Close())
	}
}

// serveBench reads a fixed-length header and serves one pull.
func serveBench(s *Source, l net.Listener) {
	conn, err := l.Accept()
	if err != nil {
		return
	}
	head := make([]byte, len(request{shard: testShard}.encode()))
	if _, err := conn.Read(head); err != nil {
		return
	}
	_ = s.Serve(context.Background(), "n2", head, conn)
}

func dialBench(l net.Listener) func(context.Context, []byte) (net.Conn, error) {
	return func(ctx context.Context, head []byte) (net.Conn, error) {
		var d net.Dialer
		conn, err := d.DialContext(ctx, "tcp", l.Addr().String())
		if err == nil {
			_, err = conn.Write(head)
		}
		return conn, err
	}
}

func benchShard(b *testing.B, records int) (*storage.Store, *storage.Shard) {
	b.Helper()
	s, err := storage.Open(b.TempDir(), storage.Options{})
	must(b, err)
	shard, err := s.Shard(testShard, 0, record.Slots-1)
	must(b, err)
	for i := 0; i < records; {
		var commands []record.Command
		for ; len(commands) < 256 && i < records; i++ {
			commands = append(commands, testChange(i, 1500))
		}
		_, err := shard.Apply(shard.AppliedIndex()+1, 1, commands)
		must(b, err)
	}
	must(b, s.Flush())
	return s, shard
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
