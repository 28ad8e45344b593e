package preferences

import (
	"bytes"
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// checkSlice is the time for which a turn starts new batches. The whole turn times out after 30 seconds.
	checkSlice = 5 * time.Second
	// checkBatch is how many people are looked up at a time: enough to hide the cost of a read.
	checkBatch = 512
	// checkTTL is how long an idle checkpoint is kept.
	checkTTL = time.Hour
)

// checkProgress is the checkpoint of a bulk check. It has no NHS numbers.
type checkProgress struct {
	// Checked counts the numbers that have been looked up, and OptedOut has one bit for each.
	Checked  int    `json:"checked"`
	OptedOut []byte `json:"optedOut"`
}

// checks shares the table of the batch trace's checkpoints, whose timer deletes them on a node of any release.
var checks = txn.Table[checkProgress]{ID: record.Traces}

func (p *checkProgress) add(optedOut bool) {
	if p.Checked%8 == 0 {
		p.OptedOut = append(p.OptedOut, 0)
	}
	if optedOut {
		p.OptedOut[p.Checked/8] |= 1 << (p.Checked % 8)
	}
	p.Checked++
}

func (p *checkProgress) hasOptedOut(i int) bool { return p.OptedOut[i/8]&(1<<(i%8)) != 0 }

// checkOptOuts works on a bulk check for one turn. The reply has the same numbers, leaving out people who have opted
// out.
//
// Each turn reads the whole file before it looks up any number, because a single bad row changes the whole reply. It
// then continues from the checkpoint. A file of one batch needs none; a larger one has a turn of its own for the reply.
func (s *server) checkOptOuts(ctx context.Context, l service.InboundMessage) error {
	file, err := readCheckFile(l.Body)
	if err != nil {
		return err
	}
	if len(file.numbers) <= checkBatch {
		var p checkProgress
		if err := s.checkNext(ctx, file, l.Arrived, &p); err != nil {
			return err
		}
		return l.Reply(ctx, bytes.NewReader(file.reply(p)))
	}
	c, err := job.Load(ctx, s.env.Store, checks, checks.Key(record.Subject("opt-outs/"+l.ID), ""))
	if err != nil {
		return err
	}
	if c.State.Checked >= len(file.numbers) {
		return l.Reply(ctx, bytes.NewReader(file.reply(c.State)))
	}
	_, err = job.Run(ctx, checkSlice, func() (bool, error) {
		err := s.checkNext(ctx, file, l.Arrived, &c.State)
		return c.State.Checked == len(file.numbers), err
	})
	l.RedeliverAfter(0)
	saveErr := c.Save(ctx, s.env.Store, nil, record.Due(s.env.Now().Add(checkTTL))) // also the batches before an error
	if errors.Is(saveErr, job.ErrSuperseded) {
		return err
	}
	return errors.Join(err, saveErr)
}

// checkNext looks up the next batch. The results reflect the opt-outs at the time when the file arrived, so local
// replicas can serve the reads.
func (s *server) checkNext(ctx context.Context, file checkFile, arrived time.Time, p *checkProgress) error {
	batch := make([]fhir.Number, min(checkBatch, len(file.numbers)-p.Checked))
	for i := range batch {
		batch[i] = fhir.Number(file.numbers[p.Checked+i][:])
	}
	results, err := AllOptedOut(ctx, s.env, arrived, batch)
	if err != nil {
		return err
	}
	for _, optedOut := range results {
		p.add(optedOut)
	}
	return nil
}
