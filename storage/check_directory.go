package storage

import (
	"bytes"
	"errors"
	"slices"

	"vertebra/storage/record"
)

// directory compares the complete slots of the directory of postings with the postings of the given shards.
func (c *checker) directory(owners []slotOwner) (err error) {
	complete, err := readCompleteSlots(c.db)
	if complete == nil || err != nil {
		return err
	}
	if c.seek, err = c.db.NewIter(nil); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.seek.Close()) }()
	var found uint64
	for _, o := range owners {
		c.shard, c.meta.Bounds = o.id, o.Bounds
		n, err := c.findDirectoryKeys(complete)
		found += n
		if err != nil {
			return err
		}
	}
	var stored uint64
	err = c.eachDirectoryKey(complete, func([]byte, record.Slot) { stored++ })
	if err != nil || stored == found {
		return err
	}
	return errors.Join(c.eachDirectoryKey(complete, func(key []byte, slot record.Slot) {
		var o slotOwner
		if at := slices.IndexFunc(owners, func(o slotOwner) bool { return o.Owns(slot) }); at >= 0 {
			o = owners[at]
		}
		posting := postingOfDirectoryKey(o.id, key)
		c.shard = o.id
		if !c.has(posting) && !(o.Folding() && c.has(renumbered(posting, o.Absorbed))) {
			_, p, _ := cutPosting(posting)
			c.addFinding(ProblemDirectorySurplus, p.Key, 0)
		}
	}), c.seek.Error())
}

func (c *checker) has(key []byte) bool { return c.seek.SeekGE(key) && bytes.Equal(c.seek.Key(), key) }

// findDirectoryKeys looks up the key of each of the current shard's postings, and returns the number that it found.
func (c *checker) findDirectoryKeys(complete *slotSet) (found uint64, err error) {
	shards := []ShardID{c.shard}
	if c.meta.Folding() {
		shards = append(shards, c.meta.Absorbed)
	}
	for _, id := range shards {
		for _, field := range record.DirectoryFields() {
			for kv, err := range scan(c.db, valueSpan(id, field, nil, nil)) {
				if err != nil {
					return found, err
				}
				switch _, p, err := cutPosting(kv.key); {
				case err != nil, !c.meta.Owns(p.Key.Slot()), !complete.has(p.Key.Slot()): // a bad key is already reported
				case c.has(appendDirectoryKeyOf(nil, kv.key)):
					found++
				case c.seek.Error() != nil:
					return found, c.seek.Error()
				default:
					c.addFinding(ProblemDirectoryMissing, p.Key, 0)
				}
			}
		}
	}
	return found, nil
}

// eachDirectoryKey visits the directory's keys in complete slots. A malformed key counts as one of slot 0.
func (c *checker) eachDirectoryKey(complete *slotSet, visit func(key []byte, slot record.Slot)) error {
	for kv, err := range scan(c.db, within([]byte{spaceDirectory})) {
		if err != nil {
			return err
		}
		if slot, _ := slotOfDirectoryKey(kv.key); complete.has(slot) {
			visit(kv.key, slot)
		}
	}
	return nil
}
