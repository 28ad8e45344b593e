package storage

import (
	"bytes"
	"encoding/binary"
	"errors"

	"vertebra/storage/record"
)

// logOrderedSpaces checks the key spaces that are ordered by log index.
func (c *checker) logOrderedSpaces() error {
	return errors.Join(
		c.ordered(spaceQueue, func(kv pair, _ uint64) error {
			c.report.Queued++
			_, err := cutQueued(kv.key, kv.value)
			return err
		}),
		c.ordered(spaceGarbage, func(kv pair, _ uint64) error {
			_, err := cutGarbage(kv.value)
			return err
		}),
		c.ordered(spaceEvent, func(kv pair, _ uint64) error {
			_, _, err := cutEventValue(kv.value)
			return err
		}),
		c.ordered(spaceExpiry, func(kv pair, index uint64) error {
			c.report.Outcomes++
			e, err := cutExpiry(kv.value)
			if err != nil || c.meta.movedAway(e.subject) {
				return err
			}
			k := outcomeKey(e.subject, e.request)
			key := appendVersion(appendRecord(nil, k), index)
			if !c.seek.SeekPrefixGE(key) || !bytes.Equal(c.seek.Key(), key) {
				c.addFinding(ProblemOutcome, k, index)
			}
			return c.seek.Error()
		}),
	)
}

func (c *checker) ordered(space byte, value func(pair, uint64) error) error {
	for kv, err := range c.space(space) {
		if err != nil {
			return err
		}
		index, _, err := cutIndexed(kv.key)
		if err != nil {
			c.addFinding(ProblemKey, record.Key{}, 0)
			continue
		}
		if index > c.meta.index {
			c.addFinding(ProblemAhead, record.Key{}, index)
		}
		switch err := value(kv, index); {
		case errors.Is(err, ErrCorrupt):
			c.addFinding(ProblemValue, record.Key{}, index)
		case err != nil:
			return err
		}
	}
	return nil
}

// logs checks that each log has no gaps and connects to its shard's applied index.
func (c *checker) logs(db database) error {
	groups, err := groupsIn(db)
	if err != nil {
		return err
	}
	for _, group := range groups {
		log := &Log{db: db, group: group}
		c.shard = ShardID(group)
		var first, last uint64
		for kv, err := range scan(db, within(log.key(logEntry))) {
			if err != nil {
				return err
			}
			c.report.LogEntries++
			index := binary.BigEndian.Uint64(kv.key[len(kv.key)-8:])
			if first == 0 {
				first = index
			} else if index != last+1 {
				c.addFinding(ProblemLogGap, record.Key{}, index)
			}
			last = index
		}
		applied, found := c.applied[c.shard]
		if first != 0 && found && (first > applied+1 || last < applied) {
			c.addFinding(ProblemLogShort, record.Key{}, applied)
		}
	}
	return nil
}
