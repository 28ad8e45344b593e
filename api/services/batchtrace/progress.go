package batchtrace

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"time"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// ErrCorrupt is returned for a stored record that this package did not write.
var ErrCorrupt = errors.New("batchtrace: corrupt record")

// errOvertaken: another turn has changed the progress since it was read.
var errOvertaken = errors.New("batchtrace: the progress has changed")

// holdTime is how long progress is kept without a change. Then the file is taken for given up, and the mailbox's next one may run.
const holdTime = time.Hour

// progress is how far a mailbox's file has come.
type progress struct {
	// Message is the file's id.
	Message string `json:"message"`
	// survey has no Code before the file was surveyed.
	survey
	Answered int  `json:"answered"`
	Parts    int  `json:"parts"`
	Replied  bool `json:"replied"`

	key     record.Key
	version uint64
}

func readProgress(r record.Reader, key record.Key) (progress, error) {
	rec, found, err := r.Get(key)
	p := progress{key: key, version: rec.Version}
	if err == nil && found && json.Unmarshal(rec.Body, &p) != nil {
		err = ErrCorrupt
	}
	return p, err
}

func (p progress) partKey(i int) record.Key {
	return record.Key{Subject: p.key.Subject, Table: record.TraceParts, Rest: string(binary.BigEndian.AppendUint32(nil, uint32(i)))}
}

// dropParts returns the writes that delete all parts.
func (p progress) dropParts() []record.Write {
	writes := make([]record.Write, p.Parts)
	for i := range writes {
		writes[i].Key = p.partKey(i)
	}
	return writes
}

// save stores the progress in place of the version that was read, with other writes.
func (s *server) save(ctx context.Context, p *progress, with ...record.Write) error {
	body, err := json.Marshal(p)
	if err != nil {
		return err
	}
	with = append(with, record.Write{Key: p.key, Version: p.version + 1, Body: body, Postings: []record.Posting{record.Due(s.env.Now().Add(holdTime))}})
	read := record.Read{Key: p.key, Version: p.version}
	p.version++
	return s.env.Store.OldChange(ctx, p.key.Subject, func(r record.Reader) (record.Mutation, error) {
		old, _, err := r.Get(read.Key)
		if err == nil && old.Version != read.Version {
			err = errOvertaken
		}
		return record.Mutation{Subject: read.Key.Subject, Reads: []record.Read{read}, Writes: with}, err
	})
}

// expire is the timer of a progress record.
func expire(r record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
	p, err := readProgress(r, key)
	return record.Mutation{Subject: key.Subject, Writes: append(p.dropParts(), record.Write{Key: key})}, err
}

// parts reads the stored parts from next up to end, one at a time.
type parts struct {
	ctx       context.Context
	look      people.ViewFunc
	of        progress
	next, end int
	held      bytes.Buffer
}

// Read implements io.Reader.
func (p *parts) Read(b []byte) (int, error) {
	if p.held.Len() == 0 {
		if p.next == p.end {
			return 0, io.EOF
		}
		err := p.look(p.ctx, p.of.key.Subject, func(r record.Reader) error {
			now, err := readProgress(r, p.of.key)
			if err != nil {
				return err
			}
			part, found, err := r.Get(p.of.partKey(p.next))
			if err == nil && (!found || now.Message != p.of.Message) {
				return errOvertaken
			}
			p.held.Write(part.Body)
			return err
		})
		if err != nil {
			return 0, err
		}
		p.next++
	}
	return p.held.Read(b)
}
