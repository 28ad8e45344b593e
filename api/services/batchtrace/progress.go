package batchtrace

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"time"

	"vertebra/api/framework/job"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// checkpointTTL is how long an idle checkpoint is kept. The file is then abandoned, and the mailbox's next file may start.
const checkpointTTL = time.Hour

// progress is the state of a mailbox's current file.
type progress struct {
	// Message is the message ID of the file.
	Message string `json:"message"`
	// survey.Code is empty until the file has been validated.
	survey
	Answered int  `json:"answered"`
	Parts    int  `json:"parts"`
	Replied  bool `json:"replied"`
}

var traces = txn.Table[progress]{ID: record.Traces}

type checkpoint = job.Checkpoint[progress]

func partKey(subject record.Subject, i int) record.Key {
	return record.Key{Subject: subject, Table: record.TraceParts, Rest: string(binary.BigEndian.AppendUint32(nil, uint32(i)))}
}

// dropParts deletes all stored parts of the reply.
func (p progress) dropParts(tx *txn.Tx) error {
	for i := range p.Parts {
		tx.BlindDelete(partKey(tx.Subject(), i))
	}
	return nil
}

// save saves the checkpoint atomically with the results, which may be nil, and postpones its expiry.
func (s *server) save(ctx context.Context, c *checkpoint, results txn.Func) error {
	return c.Save(ctx, s.env.Store, results, record.Due(s.env.Now().Add(checkpointTTL)))
}

// expire deletes a checkpoint and its parts. It also serves the checkpoints of opt-out checks, which have no parts.
func expire(tx *txn.Tx, key record.Key, _ time.Time) error {
	p, _, err := traces.Get(tx, key)
	if err != nil {
		return err
	}
	tx.Delete(key)
	return p.dropParts(tx)
}

// partReader reads the stored parts from next up to end, one at a time.
type partReader struct {
	ctx       context.Context
	view      people.ViewFunc
	of        checkpoint
	next, end int
	buffer    bytes.Buffer
}

// Read implements io.Reader.
func (p *partReader) Read(b []byte) (int, error) {
	if p.buffer.Len() == 0 {
		if p.next == p.end {
			return 0, io.EOF
		}
		err := p.view(p.ctx, p.of.Key.Subject, func(r record.Reader) error {
			now, _, err := traces.Get(r, p.of.Key)
			if err != nil {
				return err
			}
			part, found, err := r.Get(partKey(p.of.Key.Subject, p.next))
			if err == nil && (!found || now.Message != p.of.State.Message) {
				return job.ErrSuperseded
			}
			p.buffer.Write(part.Body)
			return err
		})
		if err != nil {
			return 0, err
		}
		p.next++
	}
	return p.buffer.Read(b)
}
