package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// meteredStore counts the bytes that are read from chains.
type meteredStore struct {
	archive.Store
	read *atomic.Int64
}

// Get implements archive.Store.
func (s meteredStore) Get(ctx context.Context, name string) ([]byte, error) {
	content, err := s.Store.Get(ctx, name)
	if strings.Contains(name, "/shards/") {
		s.read.Add(int64(len(content)))
	}
	return content, err
}

// Successive incremental backups each read a part of what earlier ones have verified, and so still find corruption.
func TestIncrementalBackupsReadBackInRotation(t *testing.T) {
	if testing.Short() {
		t.Skip("writes a chain that is too large to be read in full")
	}
	Simulate(t, func(t *testing.T) {
		a, read := newTestArchive(t), new(atomic.Int64)
		config := NodeConfig(t.TempDir())
		FastBackups(&config)
		config.Shards = 1
		config.WrapArchive = func(_ string, s archive.Store) archive.Store { return meteredStore{s, read} }
		n := StartNode(t, config)
		Populate(t, n, 10)
		writeNoise(t, n, "base", 24)
		TakeBackup(t, n, backup.Job{Archive: a.dir})
		writeNoise(t, n, "log", 10)
		size := TakeBackup(t, n, backup.Job{Archive: a.dir}).Bytes

		read.Store(0)
		if got := TakeBackup(t, n, backup.Job{Archive: a.dir}); got.Kind != "incremental" || read.Load() > size/2 {
			t.Errorf("a backup read %d of %d bytes: %+v", read.Load(), size, got)
		}
		NoError(t, corruptFile(a.glob("shards/00001-*/part-000000")[0]))
		for backups := 0; len(a.glob("shards/00001-*")) == 1; backups++ {
			if backups == 3 {
				t.Fatal("the rotation never reaches the corrupt part")
			}
			TakeBackup(t, n, backup.Job{Archive: a.dir})
		}
		a.checkRestores(10)
	})
}

// writeNoise writes incompressible records of half a MiB.
func writeNoise(t *testing.T, n *cluster.Node, prefix string, records int) {
	for i := range records {
		subject, body := record.Subject(fmt.Sprint(prefix, i)), make([]byte, 512<<10)
		_, _ = rand.NewChaCha8([32]byte{prefix[0], byte(i)}).Read(body)
		Update(t, n, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			key := record.Key{Subject: subject, Table: 200}
			return record.Mutation{Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1, Body: body}}}, nil
		})
	}
}
