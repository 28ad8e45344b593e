package api

import (
	"context"
	"fmt"

	"vertebra/api/framework/mirror"
	"vertebra/api/server/edge"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// followers keeps the services' mirrors up to date.
type followers map[record.Table]*mirror.Follower

func newFollowers(services edge.Services) followers {
	all := followers{}
	for _, s := range services {
		for table, newMirror := range s.Storage.Mirrors {
			if all[table] != nil {
				panic(fmt.Sprintf("api: two services declare a mirror of table %d", table))
			}
			all[table] = mirror.NewFollower(newMirror)
		}
	}
	return all
}

// addTo adds the followers to a node's other caches.
func (all followers) addTo(caches map[record.Table]jobapi.TableCache) {
	for table, f := range all {
		if other := caches[table]; other != nil {
			caches[table] = cachePair{f, other}
		} else {
			caches[table] = f
		}
	}
}

// cachePair passes a table's changes to a follower and to another cache.
type cachePair struct {
	*mirror.Follower
	other jobapi.TableCache
}

// Reset implements jobapi.TableCache.
func (p cachePair) Reset() {
	p.Follower.Reset()
	p.other.Reset()
}

// Put implements jobapi.TableCache.
func (p cachePair) Put(key record.Key, body []byte) {
	p.Follower.Put(key, body)
	p.other.Put(key, body)
}

// mirrors returns the services' mirrors. An Edge that no Node has opened receives no changes, so it reads the tables.
func (e *Edge) mirrors(ctx context.Context) (mirror.Set, error) {
	all := e.config.followers
	if all == nil {
		all = newFollowers(e.services)
		for table, f := range all {
			records, err := e.config.Cluster.ControlRecords(ctx, table)
			if err != nil {
				return nil, err
			}
			for _, rec := range records {
				f.Put(rec.Key, rec.Body)
			}
		}
	}
	set := mirror.Set{}
	for table, f := range all {
		set[table] = f.Current()
	}
	return set, nil
}
