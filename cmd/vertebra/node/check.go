package node

import (
	"context"
	"errors"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/datadir"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Checker verifies that the records, postings and search index in a stopped node's data directory agree. It modifies
// nothing. keys is nil for an unencrypted directory.
type Checker func(ctx context.Context, data string, keys *sealed.Keyring) (CheckReport, error)

// CheckReport is the result of an offline check.
type CheckReport struct {
	Shards, Records, Postings, Documents int64
	// Findings describes each inconsistency in one line, without patient data.
	Findings []string
}

// CheckData checks a stopped node's data directory. It starts the node without listeners, so that the raft logs are
// replayed as they would be before serving.
func CheckData(ctx context.Context, data string, keys *sealed.Keyring) (_ CheckReport, err error) {
	if err := datadir.CheckOwner(storage.OSFS(), data); err != nil {
		return CheckReport{}, err
	}
	belongs, err := cluster.ReadIdentity(data, keys)
	if err != nil {
		return CheckReport{}, err
	}
	// Without the hold, the node would complete an upgrade, and the previous release could no longer open the directory.
	config := cluster.Config{NodeID: belongs.Node, Dir: data, Keys: keys, HoldVersion: true}
	node, err := cluster.Start(ctx, api.NewNode().ConfigureSearch(config))
	if err != nil {
		return CheckReport{}, err
	}
	defer func() { err = errors.Join(err, node.Close()) }()
	if err := node.Ready(ctx); err != nil {
		return CheckReport{}, err
	}
	var found CheckReport
	report, err := node.Check(ctx, cluster.CheckOptions{
		OnFinding:    func(line string) { found.Findings = append(found.Findings, line) },
		RecordChecks: api.Checks(),
	})
	found.Shards, found.Records = int64(report.Shards), int64(report.Records)
	found.Postings, found.Documents = int64(report.Postings), int64(report.Indexed)
	return found, err
}
