package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/versions"
	"vertebra/consensus"
	"vertebra/storage"
)

// checkArchive returns an error if the archive has data of any other cluster.
func (j *job) checkArchive(ctx context.Context) error {
	clusters, err := j.Archive.Clusters(ctx)
	for _, c := range clusters {
		if c.ID == j.state.Cluster {
			continue
		}
		const advice = "import into an empty directory or prefix"
		backups, unreadable, err := c.Backups(ctx)
		if err == nil && len(backups)+len(unreadable) == 0 {
			return fmt.Errorf("the folder %s of the archive holds an unfinished import or first backup: "+
				"remove it if it was abandoned, or %s", c.ID, advice)
		}
		return fmt.Errorf("the archive already has data of cluster %s: %s", c.ID, advice)
	}
	return err
}

// prepareBackup adds the cluster's own records, and makes the choices that a resumed import must repeat.
func (j *job) prepareBackup() error {
	s := &j.state
	writes, err := j.Services.FirstRecords(s.Cluster, j.Shards, j.Replicas)
	for i := 0; err == nil && i < len(writes); i++ {
		err = j.workers[0].encoder.Encode(&writes[i], 1, s.Started.UnixMicro())
	}
	s.Cut = time.UnixMilli(max(time.Now().UnixMilli(), s.Started.UnixMilli()) + 1).UTC()
	s.Parts = make([][]byte, j.layout.Ranges())
	for id := range j.Shards + 1 {
		chain := j.Archive.Cluster(s.Cluster).NewChain(uint16(id), s.Backup)
		s.Chains, s.Key = append(s.Chains, chain.Name), chain.KeyVersion()
	}
	return err
}

func (j *job) chain(id storage.ShardID) archive.Chain {
	return j.Archive.Cluster(j.state.Cluster).Chain(j.state.Chains[id])
}

// writeRange writes a partition of byKey to the archive.
func (j *job) writeRange(ctx context.Context, _ *worker, n int) (err error) {
	put := func(id storage.ShardID, part int, content []byte) error {
		// An interrupted attempt may have compressed the same keys differently. commit detects a corrupt object.
		if _, err := j.chain(id).PutPart(ctx, part, content); !errors.Is(err, objstore.ErrExists) {
			return err
		}
		return nil
	}
	j.state.Parts[n], err = j.layout.WriteRange(n, j.spools[byKey], j.state.Cut.UnixMicro(), put)
	return err
}

// commit completes each shard's chain, reads it back, and writes the backup.
func (j *job) commit(ctx context.Context) (archive.Backup, error) {
	s := &j.state
	manifests, err := j.layout.Manifests(s.Parts, s.Cut.UnixMicro())
	if err != nil {
		return archive.Backup{}, err
	}
	cut := archive.Cut{Time: s.Cut, Version: versions.Newest}
	var stored, done atomic.Int64
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(len(j.workers))
	for _, m := range manifests {
		to := archive.ShardCut{
			Shard: uint16(m.Shard), Low: m.Low, High: m.High,
			EntryID: consensus.EntryID{Index: m.Index, Term: m.Term}, Chain: s.Chains[m.Shard],
		}
		cut.Shards = append(cut.Shards, to)
		group.Go(func() error {
			defer done.Add(1)
			if err := j.chain(m.Shard).PutBase(running, m, s.Key); err != nil {
				return err
			}
			contents, err := j.chain(m.Shard).Contents(running)
			if err != nil {
				return err
			}
			stored.Add(contents.BaseBytes)
			return contents.ReadBack(running, to)
		})
		j.OnProgress(Progress{Step: Verifying, Done: done.Load(), Total: int64(len(manifests))})
	}
	if err := cmp.Or(group.Wait(), j.checkArchive(ctx)); err != nil {
		return archive.Backup{}, err
	}
	if err := j.checkFiles(ctx, true); err != nil {
		return archive.Backup{}, err
	}
	backup := archive.Backup{
		ID: s.Backup, Cluster: s.Cluster, Cut: cut,
		Bytes: stored.Load(), Added: stored.Load(), Bases: len(manifests), Key: s.Key,
	}
	return backup, j.Archive.Cluster(s.Cluster).PutBackup(ctx, backup)
}
