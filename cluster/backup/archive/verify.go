package archive

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
	"vertebra/storage/record"
)

func discard([]consensus.RawEntry) error { return nil }

// readParts reads the base and checks its checksums.
func (c Contents) readParts(ctx context.Context) error {
	numbers := make([]int, len(c.Manifest.Parts))
	for n := range numbers {
		numbers[n] = n
	}
	for _, err := range c.Parts(ctx, numbers) {
		if err != nil {
			return err
		}
	}
	return nil
}

// ReadBack reads and checks every object that a restore of the shard would read.
func (c Contents) ReadBack(ctx context.Context, to ShardCut) error {
	if err := c.readParts(ctx); err != nil {
		return err
	}
	return c.Replay(ctx, to, discard)
}

// ReadBackAfter checks the checksums of the segments with entries after a log index. It returns the index that it
// reached, even after an error.
func (c Contents) ReadBackAfter(ctx context.Context, index uint64) (uint64, error) {
	var names []string
	for _, s := range c.segments {
		if s.last > index {
			names = append(names, c.segmentName(s.span))
		}
	}
	unread := c.segments[len(c.segments)-len(names):]
	for _, err := range c.archive.getAll(ctx, names, readAhead) {
		if err != nil {
			return index, err
		}
		index, unread = unread[0].last, unread[1:]
	}
	return index, nil
}

// Damage lists the reasons why a cut cannot be restored, keyed by chain name or by JournalDamage.
type Damage map[string]error

// JournalDamage is the key in Damage for the journal, which belongs to no single chain.
const JournalDamage = "journal"

// Err returns one of the reasons, or nil if there are none.
func (d Damage) Err() error {
	if len(d) == 0 {
		return nil
	}
	return d[slices.Min(slices.Collect(maps.Keys(d)))]
}

// add records err if it is about an unreadable object, and returns any other error.
func (d Damage) add(key string, err error) error {
	if !objstore.IsUnreadable(err) {
		return err
	}
	d[key] = err
	return nil
}

// listChain lists a chain and checks that its segments reach a cut. It repeats a listing that lacks an object.
func (c Cluster) listChain(ctx context.Context, to ShardCut) (has Contents, err error) {
	for range 2 {
		if has, err = c.Chain(to.Chain).Contents(ctx); err == nil {
			err = has.segmentsReach(to)
		}
		if !objstore.IsDamage(err) {
			break
		}
	}
	return has, err
}

// ReadBack reads everything that a restore of a cut would read. An error means that the check could not be completed.
func (c Cluster) ReadBack(ctx context.Context, cut Cut) (Damage, error) {
	damage := Damage{}
	for _, to := range cut.Shards {
		has, err := c.listChain(ctx, to)
		if err == nil {
			err = has.ReadBack(ctx, to)
		}
		if err := damage.add(to.Chain, err); err != nil {
			return damage, err
		}
	}
	return damage, nil
}

// Monitor checks repeatedly and cheaply that a cluster's newest moment can be restored. Each check lists every object
// that the moment needs, reads any chain whose size has changed, and reads the next few objects in rotation. The zero
// value is ready to use, by one goroutine.
type Monitor struct {
	sizes map[string]chainSize
	// journal is the name of the last journal object that was read.
	journal string
	// shard and object are the position of the rotation, and credit is how many bytes it may read.
	shard, object int
	credit        int
}

// chainSize is the size of a chain's base and of its segments up to a log index.
type chainSize struct {
	end   uint64
	bytes int64
}

// One check reads at most scrubObjects in rotation, and scrubBytes on average.
const (
	scrubObjects = 64
	scrubBytes   = 4 << 20
)

func (c Contents) sizeUpTo(end uint64) chainSize {
	size := chainSize{end, c.BaseBytes}
	for _, s := range c.segments {
		if s.last <= end {
			size.bytes += s.bytes
		}
	}
	return size
}

// Check returns the damage that it finds. An error means that the check could not be completed.
func (m *Monitor) Check(ctx context.Context, c Cluster, newest Moment) (Damage, error) {
	damage, shards := Damage{}, newest.Cut.Shards
	chains, errs := make([]Contents, len(shards)), make([]error, len(shards))
	if err := forEach(ctx, len(shards), readAhead, func(ctx context.Context, i int) error {
		if chains[i], errs[i] = c.listChain(ctx, shards[i]); objstore.IsUnreadable(errs[i]) {
			return nil
		}
		return errs[i]
	}); err != nil {
		return nil, err
	}
	sizes := map[string]chainSize{}
	for i, has := range chains {
		if before, known := m.sizes[has.Name]; errs[i] == nil && known && has.sizeUpTo(before.end) != before {
			errs[i] = has.ReadBack(ctx, shards[i])
		}
		if err := damage.add(shards[i].Chain, errs[i]); err != nil {
			return damage, err
		}
		sizes[has.Name] = has.sizeUpTo(has.End())
	}
	if len(damage) > 0 {
		return damage, nil
	}
	if m.sizes == nil {
		m.shard = rand.N(len(chains)) // so that frequent changes of leader do not starve the last shards
	}
	m.sizes = sizes
	if err := damage.add(JournalDamage, m.checkJournal(ctx, c, newest, chains)); err != nil {
		return damage, err
	}
	return damage, damage.add(m.scrub(ctx, chains))
}

// checkJournal finds the cut as a restore would, and reads the journal objects that it needs and that are new.
func (m *Monitor) checkJournal(ctx context.Context, c Cluster, newest Moment, chains []Contents) error {
	cut, _, err := c.Around(ctx, newest.Backup, newest.Cut.Time)
	if err != nil {
		return err
	}
	if !cut.Time.Equal(newest.Cut.Time) || len(cut.Shards) != len(chains) {
		return fmt.Errorf("%s: the cut of %s: %w", c.journalFolder(newest.Backup.ID), Stamp(newest.Cut.Time), objstore.ErrMissing)
	}
	for i, to := range cut.Shards {
		if err := chains[i].Reaches(to); err != nil {
			return err
		}
	}
	names, err := c.journalNames(ctx, cut.Shards)
	names = slices.DeleteFunc(names, func(name string) bool { return name <= m.journal })
	for _, err := range c.archive.getAll(ctx, names, readAhead) {
		if err != nil {
			return err
		}
		m.journal, names = names[0], names[1:]
	}
	return err
}

// scrub reads the next objects in rotation. After an error it returns the name of the chain.
func (m *Monitor) scrub(ctx context.Context, chains []Contents) (string, error) {
	m.credit = min(m.credit+scrubBytes, scrubBytes)
	for read, finished := 0, 0; read < scrubObjects && m.credit > 0 && finished < len(chains); {
		has := &chains[m.shard%len(chains)]
		name := has.partName(m.object)
		if n := m.object - len(has.Manifest.Parts); n >= len(has.segments) {
			m.shard, m.object, finished = m.shard+1, 0, finished+1
			continue
		} else if n >= 0 {
			name = has.segmentName(has.segments[n].span)
		}
		content, err := has.archive.get(ctx, name)
		if err != nil {
			return has.Name, err
		}
		m.object, m.credit, read = m.object+1, m.credit-len(content), read+1
	}
	return "", nil
}

// Verifier reads everything that backups need. It reads a base once, however many backups share it.
type Verifier struct {
	Archive *Archive
	bases   map[string]error // keyed by the chain's folder
}

// Verify reads every object that a restore of a backup, or of a cut in its journal, would read. It returns the newest
// of these cuts and the missing or damaged objects. An error means that the archive could not be read.
func (v *Verifier) Verify(ctx context.Context, b Backup) (newest Cut, findings []error, err error) {
	c := v.Archive.Cluster(b.Cluster)
	note := func(failed error) {
		if !objstore.IsDamage(failed) {
			if err == nil {
				err = failed
			}
		} else if !slices.ContainsFunc(findings, func(f error) bool { return f.Error() == failed.Error() }) {
			findings = append(findings, failed)
		}
	}
	newest = b.Cut
	names, _, err := c.cutNames(ctx, b.ID)
	for len(names) > 0 && err == nil {
		for content, failed := range c.archive.getAll(ctx, names, readAhead) { // stops after an error
			var cuts []Cut
			if failed == nil {
				cuts, failed = decodeCuts(names[0], content)
			}
			note(failed)
			if failed == nil {
				newest = cuts[len(cuts)-1]
			}
			names = names[1:]
		}
	}
	if err == nil {
		_, failed := c.Erasures(ctx, b.Time)
		note(failed)
	}
	if err == nil {
		_, failed := c.Protections(ctx, b.Time, func(record.Protection) bool { return false }, note)
		note(failed)
	}
	if v.bases == nil {
		v.bases = map[string]error{}
	}
	for i := 0; i < len(newest.Shards) && err == nil; i++ {
		s := newest.Shards[i]
		has, failed := c.Chain(s.Chain).Contents(ctx)
		note(failed)
		if failed != nil {
			continue
		}
		if _, read := v.bases[has.folder]; !read {
			v.bases[has.folder] = has.readParts(ctx)
		}
		note(v.bases[has.folder])
		note(has.Replay(ctx, s, discard))
	}
	return newest, findings, err
}
