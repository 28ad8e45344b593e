package submissions

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const (
	day      = 24 * time.Hour
	keepTime = 30 * day
	// The night is from nightBegins UTC on. Lines are spread over it by their keys.
	nightBegins, nightLasts = time.Hour, 4 * time.Hour
)

// sender is a mailbox and the ODS code of its organisation.
type sender struct{ mailbox, organisation string }

func (s sender) caller() access.Caller {
	return access.Caller{Mode: "mailbox", Application: s.mailbox, Organisation: s.organisation}
}

// kept is an unmatched line. It lies beside its owner, and changes with it.
type kept struct {
	// stamp is that of its batch.
	stamp uint64
	until time.Time
	from  sender
	text  []byte
}

// keptKey is given the key of an owner, or of a kept line.
func keptKey(of record.Key) record.Key {
	return record.Key{Subject: of.Subject, Table: record.Unmatched, Rest: of.Rest}
}

func readKept(r record.Reader, of record.Key) (k kept, version uint64, err error) {
	rec, found, err := r.Get(keptKey(of))
	if err != nil || !found {
		return k, 0, err
	}
	c := record.Cutter{Rest: rec.Body}
	k = kept{stamp: c.Uvarint(), until: time.UnixMicro(int64(c.Uvarint())), from: sender{string(c.Bytes()), string(c.Bytes())}, text: bytes.Clone(c.Bytes())}
	if c.Bad {
		err = ErrCorrupt
	}
	return k, rec.Version, err
}

// write keeps the line until the next night, or its end.
func (k kept) write(of record.Key, version uint64, now time.Time) record.Write {
	due := now.Truncate(day).Add(nightBegins + time.Duration(xxhash.Sum64String(of.Rest)%uint64(nightLasts)).Truncate(time.Second))
	if !due.After(now) {
		due = due.Add(day)
	}
	if due.After(k.until) {
		due = k.until
	}
	b := binary.AppendUvarint(binary.AppendUvarint(nil, k.stamp), uint64(k.until.UnixMicro()))
	b = record.AppendBytes(record.AppendBytes(record.AppendBytes(b, []byte(k.from.mailbox)), []byte(k.from.organisation)), k.text)
	return record.Write{Key: keptKey(of), Version: version, Body: b, Postings: []record.Posting{record.Due(due)}}
}

// Tasks implements service.Worker: an unmatched line is tried again.
func (s *server) Tasks() map[record.Table]service.OldTask {
	return map[record.Table]service.OldTask{record.Unmatched: func(r record.Reader, key record.Key, _ time.Time) (service.OldJob, error) {
		tried, _, err := readKept(r, key)
		return func(ctx context.Context) service.OldTimer {
			matched, failed := s.retry(ctx, tried)
			switch {
			case failed != nil:
			case matched:
				s.retries.WithLabelValues("matched").Inc()
			case s.env.Now().Before(tried.until):
				s.retries.WithLabelValues("unmatched").Inc()
			default:
				s.retries.WithLabelValues("expired").Inc()
			}
			return func(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
				k, version, err := readKept(r, key)
				switch {
				case failed != nil:
					return record.Mutation{}, failed
				case err != nil:
					return record.Mutation{}, err
				case k.stamp != tried.stamp:
					return record.Mutation{}, errOvertaken
				case matched || !now.Before(k.until):
					return record.Mutation{Writes: []record.Write{{Key: key}}}, nil
				}
				return record.Mutation{Writes: []record.Write{k.write(key, version+1, now)}}, nil
			}
		}, err
	}}
}

// retry matches a kept line, stores it if it has a person now, and reports whether it is done with. The line stays until then: if
// its owner does not wait any more, an earlier try has matched it and may not have stored it.
func (s *server) retry(ctx context.Context, k kept) (matched bool, err error) {
	l := &line{text: k.text, retried: true}
	if l.parse(k.from.organisation) != 0 {
		return false, nil // a later build may refuse what an earlier one kept
	}
	if err := s.match(ctx, l, time.Second); err != nil {
		return false, err
	}
	c, key := &claim{lines: []*line{l}}, l.owner
	err = s.env.Store.OldChange(ctx, key.Subject, func(r record.Reader) (m record.Mutation, err error) {
		if c.owner, err = readOwner(r, key); err != nil || !c.owner.waits || l.person == "" {
			return m, err
		}
		if c.owner.stamp != k.stamp {
			return m, errOvertaken
		}
		c.owner.become(l.person, l.content)
		c.owner.waits = false
		c.owner.write(&m, key)
		return m, nil
	})
	if err != nil || c.owner.waits {
		return false, err
	}
	return true, s.settle(ctx, []*claim{c}, k.from)
}
