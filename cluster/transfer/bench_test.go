package transfer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// BenchmarkCopy copies every data shard of a store to an empty one over TLS: as snapshots, as layers, and as plain
// files for comparison. It reports the CPU time of both ends, including the installation, for each GiB of the source's
// tables.
//
// TRANSFER_STORE may name a copy of a stopped node's data directory, without encryption. Otherwise the store has
// 200,000 records of 1.5 KB, or TRANSFER_RECORDS, half of which have been updated. A store that has only been imported
// would flatter the layers, because all its tables are sent whole.
func BenchmarkCopy(b *testing.B) {
	dir := os.Getenv("TRANSFER_STORE")
	if dir == "" {
		dir = updatedStore(b)
	}
	from, err := storage.Open(dir, storage.Options{})
	must(b, err)
	defer from.Close()
	_, err = from.OpenAllShards()
	must(b, err)
	tables, err := filepath.Glob(filepath.Join(dir, storage.StateDir, "*.sst"))
	must(b, err)
	var gibibytes float64
	for _, table := range tables {
		info, err := os.Stat(table)
		must(b, err)
		gibibytes += float64(info.Size()) / (1 << 30)
	}
	measure := func(name string, copyTo func(b *testing.B, dir string)) {
		b.Run(name, func(b *testing.B) {
			began := processorTime(b)
			for b.Loop() {
				to := b.TempDir()
				copyTo(b, to)
				must(b, os.RemoveAll(to))
			}
			copied := gibibytes * float64(b.N)
			b.ReportMetric((processorTime(b)-began).Seconds()/copied, "cpu-s/GiB")
			b.ReportMetric(copied*1024/b.Elapsed().Seconds(), "MiB/s")
			b.ReportMetric(gibibytes, "GiB")
		})
	}
	measure("snapshot", func(b *testing.B, dir string) { copyShards(b, from, dir, false) })
	measure("layers", func(b *testing.B, dir string) { copyShards(b, from, dir, true) })
	measure("plain", func(b *testing.B, dir string) { copyFiles(b, tables, dir) })
}

// copyShards pulls and installs each data shard.
func copyShards(b *testing.B, from *storage.Store, dir string, layers bool) {
	source := NewSource(SourceConfig{
		Open:       func(id storage.ShardID) (*storage.Snapshot, error) { return from.LookupShard(id).Snapshot() },
		OpenLayers: func(id storage.ShardID) (*storage.Layers, error) { return from.LookupShard(id).Layers() },
	})
	connect := listenTLS(b)
	dial := func(ctx context.Context, head []byte) (net.Conn, error) {
		return connect(func(conn net.Conn) { _ = source.Serve(ctx, "n2", head, conn) }), nil
	}
	to, err := storage.Open(dir, storage.Options{})
	must(b, err)
	for _, id := range from.ShardIDs() {
		if id == 0 {
			continue
		}
		i, _, err := Pull(b.Context(), dial, to, PullRequest{Shard: id, Layers: func() bool { return layers }}, nil)
		must(b, err)
		_, err = i.Commit(nil)
		must(b, err)
	}
	must(b, errors.Join(to.Close(), source.Close()))
}

// copyFiles sends files over one connection, and syncs each.
func copyFiles(b *testing.B, paths []string, dir string) {
	conn := listenTLS(b)(func(conn net.Conn) {
		defer conn.Close()
		for _, path := range paths {
			file, err := os.Open(path)
			if err != nil {
				return // the receiver fails
			}
			_, _ = io.Copy(conn, file)
			_ = file.Close()
		}
	})
	defer conn.Close()
	for _, path := range paths {
		info, err := os.Stat(path)
		must(b, err)
		file, err := os.Create(filepath.Join(dir, info.Name()))
		must(b, err)
		_, err = io.CopyN(file, conn, info.Size())
		must(b, errors.Join(err, file.Sync(), file.Close()))
	}
}

// listenTLS returns a function that opens a TLS connection on the loopback interface, and serves its other end.
func listenTLS(b *testing.B) (connect func(serve func(net.Conn)) net.Conn) {
	certified := httptest.NewTLSServer(nil) // only for its certificate
	certified.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	b.Cleanup(func() { _ = listener.Close() })
	return func(serve func(net.Conn)) net.Conn {
		go func() {
			if conn, err := listener.Accept(); err == nil {
				serve(tls.Server(conn, certified.TLS))
			}
		}()
		conn, err := tls.Dial("tcp", listener.Addr().String(), certified.Client().Transport.(*http.Transport).TLSClientConfig)
		must(b, err)
		return conn
	}
}

// updatedStore returns the directory of a store with one shard, whose later writes have replaced earlier ones.
func updatedStore(b *testing.B) string {
	records := 200_000
	if n, err := strconv.Atoi(os.Getenv("TRANSFER_RECORDS")); err == nil {
		records = n
	}
	dir := b.TempDir()
	s, err := storage.Open(dir, storage.Options{})
	must(b, err)
	shard, err := s.Shard(testShard, 0, record.Slots-1)
	must(b, err)
	for i := 0; i < records*3/2; {
		commands := []record.Command{{Kind: record.KindCollect, Floor: shard.AppliedIndex()}}
		for ; len(commands) < 256; i++ {
			change := testChange(i%records, 1500)
			m := &change.Mutation
			m.Request, m.Reads, m.Writes[0].Version = record.RequestID{}, nil, uint64(1+i/records)
			commands = append(commands, change)
		}
		_, err := shard.Apply(shard.AppliedIndex()+1, 1, commands)
		must(b, err)
	}
	must(b, s.Close())
	return dir
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
