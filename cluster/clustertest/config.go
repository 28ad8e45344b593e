package clustertest

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/consensus"
	"vertebra/index"
	"vertebra/lab/labdisk"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// NodeConfig returns the configuration of a standalone node. Its cache and memtables are small.
func NodeConfig(dir string) cluster.Config {
	return cluster.Config{
		NodeID: "n1", Dir: dir, FS: labdisk.ThinFS(), CacheBytes: 8 << 20, MemTableBytes: 8 << 20,
		Profiles: map[record.Table]*index.Profile{record.Demographics: SearchProfile()},
		Queries:  map[string]index.QueryMaker{"test": ParseQuery},
	}
}

// realElectionTimeout is the election timeout of tests that run in real time. With the default, a follower that is kept
// waiting by a busy machine would start elections in tests that are about something else.
const realElectionTimeout = 2 * time.Second

// NetworkConfig returns the configuration of a node with a network (see NewNetwork).
func NetworkConfig(t testing.TB, dir, id string, changes ...func(*cluster.Config)) cluster.Config {
	t.Helper()
	config := NodeConfig(filepath.Join(dir, id))
	config.NodeID, config.DataCentre = id, "dc-"+id
	if _, isTest := t.(*testing.T); isTest && SimulatedHost(t) == nil {
		config.ElectionTimeout = realElectionTimeout
	}
	config.ReadLeases = *readLeases
	if testing.Verbose() {
		config.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})).With("at", id)
	}
	config.Network = NewNetwork(t)
	for _, change := range changes {
		change(&config)
	}
	return config
}

// CompactOften makes new replicas receive a snapshot instead of the whole log.
func CompactOften(c *cluster.Config) {
	c.RaftLimits = consensus.Limits{SnapshotEntries: 20, TrailingEntries: 5}
	c.Shards, c.Voters = 4, 3
}

// OneShard bootstraps a cluster with one data shard.
func OneShard(c *cluster.Config) { c.Shards = 1 }

// TwoShards bootstraps a cluster with two data shards.
func TwoShards(c *cluster.Config) { c.Shards = 2 }

// KeySource is a key source that derives each key from its version number.
type KeySource struct{ Versions []int }

// Read implements sealed.Source.
func (k *KeySource) Read(context.Context) (text []byte, err error) {
	for _, v := range k.Versions {
		key := fmt.Appendf(nil, "%032d", v)
		text = fmt.Appendf(text, "%d %s\n", v, base64.StdEncoding.EncodeToString(key))
	}
	return text, nil
}

// OpenKeyring returns the keys of a source.
func OpenKeyring(t testing.TB, source sealed.Source) *sealed.Keyring {
	t.Helper()
	k, err := sealed.OpenKeyring(t.Context(), source)
	if err != nil {
		t.Fatal(err)
	}
	return k
}
