package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// A home is a subject that holds the blocks of a range of slots, and their index. It cannot be split. A cluster starts
// with one home for each shard. Whenever its shards have doubled, new blocks are divided among twice as many new homes.
// No block moves.
//
// The control group has an append-only list of the counts of added homes. A count is listed before any block is written
// under it, and a query reads the list linearizably, so no query misses a home.

// homeID identifies a home.
type homeID struct {
	// count is the number of homes among which the slots are divided, or 0 for the homes of the original shards.
	count int
	// part numbers the range of slots, from 1.
	part int
}

func compareHomes(a, b homeID) int { return cmp.Or(a.count-b.count, a.part-b.part) }

// homeOf returns a subject's home under a count. The ranges are those of a new cluster with that many shards.
func homeOf(c backend.Topology, count int, subject record.Subject) homeID {
	if count == 0 {
		return homeID{part: int(c.FirstShard(subject))}
	}
	return homeID{count, ((int(subject.Slot())+1)*count + record.Slots - 1) / record.Slots}
}

// subject returns the first name audit/N, or audit/COUNT/N for an added home, that lies in the home's range.
func (h homeID) subject(c backend.Topology) record.Subject {
	for n := 0; ; n++ {
		if name := homeName(h.count, n); homeOf(c, h.count, name) == h {
			return name
		}
	}
}

// maxHomeName bounds the search for the names of all homes. Far fewer names reach every slot.
const maxHomeName = 64 * record.Slots

func homeName(count, n int) record.Subject {
	if count == 0 {
		return record.Subject("audit/" + strconv.Itoa(n))
	}
	return record.Subject("audit/" + strconv.Itoa(count) + "/" + strconv.Itoa(n))
}

// homeCount returns the homeID.count of a round.
func homeCount(c backend.Topology, doublings uint8) int {
	if doublings == 0 {
		return 0
	}
	first, _ := c.ShardCounts()
	return first << doublings
}

// dueDoublings returns how often the homes can double without outnumbering the shards.
func dueDoublings(c backend.Topology) (doublings uint8) {
	for homes, shards := c.ShardCounts(); 2*homes <= shards; homes *= 2 {
		doublings++
	}
	return doublings
}

func homeCountsKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "audit", Table: record.AuditLogs}
}

// decodeHomeCounts decodes the list of counts. The body is empty if the homes have never doubled.
func decodeHomeCounts(body []byte) (counts []int, err error) {
	if len(body) > 0 && json.Unmarshal(body, &counts) != nil ||
		slices.ContainsFunc(counts, func(count int) bool { return count < 2 || count > record.Slots }) {
		return nil, fmt.Errorf("archive: the list of homes: %w", audit.ErrCorrupt)
	}
	return counts, nil
}

// listHomeCounts extends the list to so many doublings. It skips no count, because merges can make any of them due.
func listHomeCounts(ctx context.Context, c backend.Cluster, doublings uint8) error {
	ctx, cancel := context.WithTimeout(ctx, shipTimeout)
	defer cancel()
	key := homeCountsKey()
	return backend.Update(ctx, c, key.Subject, func(tx *txn.Tx) error {
		old, _, err := tx.Get(key)
		if err != nil {
			return err
		}
		counts, err := decodeHomeCounts(old.Body)
		if err != nil || len(counts) >= int(doublings) {
			return err
		}
		for len(counts) < int(doublings) {
			counts = append(counts, homeCount(c, uint8(len(counts)+1)))
		}
		body, err := json.Marshal(counts)
		tx.Put(record.Write{Key: key, Body: body})
		return err
	})
}

// homesOf returns a patient's home under each count, starting with the original one.
func (a *Archive) homesOf(ctx context.Context, person record.Subject) (homes []record.Subject, err error) {
	counts, err := a.homeCounts(ctx)
	for _, count := range counts {
		homes = append(homes, homeOf(a.Cluster, count, person).subject(a.Cluster))
	}
	return homes, err
}

// allHomes returns every home that may have blocks.
func (a *Archive) allHomes(ctx context.Context) (homes []record.Subject, err error) {
	counts, err := a.homeCounts(ctx)
	first, _ := a.Cluster.ShardCounts()
	for _, count := range counts {
		// One pass finds what homeID.subject would find for each home.
		named := map[homeID]bool{}
		for n := 0; len(named) < cmp.Or(count, first) && n < maxHomeName; n++ {
			name := homeName(count, n)
			if home := homeOf(a.Cluster, count, name); !named[home] {
				named[home], homes = true, append(homes, name)
			}
		}
	}
	return homes, err
}

// homeCounts returns each homeID.count that may be in use, starting with 0.
func (a *Archive) homeCounts(ctx context.Context) (counts []int, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	key := homeCountsKey()
	err = backend.WithView(ctx, a.Cluster, key.Subject, base.Freshness{}, func(v backend.View) error {
		rec, _, err := v.Get(key)
		if err != nil {
			return err
		}
		counts, err = decodeHomeCounts(rec.Body)
		return err
	})
	return slices.Insert(counts, 0, 0), err
}
