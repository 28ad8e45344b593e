package main

import (
	"context"
	"errors"
	"net/url"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage/record"
)

// alone is an in-process Vertebra node. It measures the cost of the index and store without the API.
type alone struct{ node *cluster.Node }

func startAlone(ctx context.Context, dir string, shards int) (*alone, error) {
	node, err := cluster.Start(ctx, cluster.Config{
		NodeID: "alone", Dir: dir, Shards: shards,
		Profiles: map[record.Table]*index.Profile{record.Demographics: demographics.Profile()},
	})
	if err != nil {
		return nil, err
	}
	if err := node.Ready(ctx); err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return &alone{node}, nil
}

func (a *alone) stop() error {
	if a == nil {
		return nil
	}
	return a.node.Close()
}

// load writes all patients with the bulk loader's transaction.
func (a *alone) load(ctx context.Context, d data) error {
	var next atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	for range 4 * fillers {
		group.Go(func() error {
			for i := int(next.Add(1) - 1); i < len(d.keys); i = int(next.Add(1) - 1) {
				if err := retried(ctx, func() error { return a.write(ctx, d.value(i, 1)) }); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

func (a *alone) write(ctx context.Context, value []byte) error {
	seed, err := demographics.ParseSeed(value)
	if err != nil {
		return err
	}
	_, err = a.node.Update(ctx, seed.Subject(), record.RequestID{}, txn.Rule(seed.Subject(), seed.Put))
	return err
}

// trace runs a search and returns the matching NHS numbers.
func (a *alone) trace(ctx context.Context, query url.Values) ([]string, error) {
	search, err := demographics.ParseSearch(query, access.Caller{Mode: access.HealthcareWorker, Application: "peers", Roles: []string{"R8000"}})
	if err != nil {
		return nil, err
	}
	wanted := search.Query()
	found, err := a.node.Search(ctx, &wanted, base.Freshness{})
	if err != nil {
		return nil, err
	}
	if found.TooMany || len(found.Matches) > mostFound { // the query's limit allows for matches that the API would drop
		return nil, errTooMany
	}
	numbers := make([]string, len(found.Matches))
	for i, m := range found.Matches {
		numbers[i] = m.Subject
	}
	return numbers, nil
}
