package candidates

import (
	"math/bits"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// ownerFinder applies index.Owners in one shard.
//
// It is not known in advance whether a tally has more documents than the shard has exceptional subjects. The finder
// therefore seeks each subject's posting, and tries to read all postings whenever the number of seeks has doubled.
type ownerFinder struct {
	*index.Owners
	view *storage.View
	// posted is set if every exceptional subject has its posting.
	posted bool
	seeks  uint
	// If set, all holds the subjects of all postings.
	all map[record.Subject]bool
}

// postingsPerSeek is the number of consecutive postings that cost as much as a seek.
const postingsPerSeek = 4

// treatment returns the treatment of a subject's documents.
func (f *ownerFinder) treatment(subject record.Subject) (index.Treatment, error) {
	if f.Owners == nil {
		return index.TreatAsUsual, nil
	}
	if may, err := f.mayBeExceptional(subject); err != nil || !may {
		return index.TreatAsUsual, err
	}
	own, _, err := f.view.Get(record.Key{Subject: subject, Table: record.Table(f.Table)})
	return f.Treat(own.Attributes), err
}

func (f *ownerFinder) mayBeExceptional(subject record.Subject) (bool, error) {
	switch {
	case !f.posted:
		return true, nil
	case f.all != nil:
		return f.all[subject], nil
	}
	if f.seeks++; bits.OnesCount(f.seeks) == 1 {
		if err := f.readAll(int(f.seeks) * postingsPerSeek); err != nil {
			return false, err
		}
	}
	for _, err := range f.view.Postings(f.Field, []byte("\x00"+subject+"\x00"), []byte("\x00"+subject+"\x01")) {
		return true, err
	}
	return false, nil
}

// readAll sets f.all, unless the shard has more than limit postings.
func (f *ownerFinder) readAll(limit int) error {
	all := map[record.Subject]bool{}
	for posting, err := range f.view.Postings(f.Field, nil, nil) {
		if limit--; err != nil || limit < 0 {
			return err
		}
		all[posting.Key.Subject] = true
	}
	f.all = all
	return nil
}
