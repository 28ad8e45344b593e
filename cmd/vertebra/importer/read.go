package importer

import (
	"cmp"
	"context"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/load"
	"vertebra/storage/record"
	"vertebra/storage/spool"
)

const (
	// batchLines and batchBytes limit the lines that one goroutine parses.
	batchLines, batchBytes = 256, 1 << 20
	// numberBytes is the length of an NHS number.
	numberBytes = 10
)

// position is the place of a line in the inputs. Its encoding sorts in input order.
type position struct{ input, end, line, entry int64 }

func (p position) append(b []byte) []byte {
	for _, v := range [...]int64{p.input, p.end, p.line, p.entry} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func decodePosition(b []byte) position {
	d := record.Decoder{Rest: b}
	return position{int64(d.Uint64()), int64(d.Uint64()), int64(d.Uint64()), int64(d.Uint64())}
}

// addGrouped adds a pair to the partition that holds all keys with the same first prefixBytes.
func addGrouped(s *spool.Spool, prefixBytes int, key, value []byte) error {
	return s.Add(int(xxhash.Sum64(key[:prefixBytes])%uint64(s.Partitions())), key, value)
}

// batch is a series of lines. Parsing sets the Fault of the invalid ones, and then sends its error to done.
type batch struct {
	records []load.Record
	done    chan error
}

// read parses the remaining inputs.
func (j *job) read(ctx context.Context) error {
	for ; j.state.Next < len(j.Inputs); j.state.Next, j.state.Offset = j.state.Next+1, 0 {
		r := &inputReader{job: j, input: j.state.Next}
		if err := cmp.Or(r.read(ctx), r.await(0)); err != nil {
			return err
		}
		var notes []string
		if input := j.Inputs[r.input]; input.Notes != nil {
			notes = input.Notes()
		}
		j.state.Notes = append(j.state.Notes, notes)
		j.reportNotes(r.input)
	}
	return nil
}

// inputReader parses the batches of one input concurrently, and reports their results in order.
type inputReader struct {
	job     *job
	input   int
	pending []batch
}

// read starts the batches. The caller must await those that are still pending.
func (r *inputReader) read(ctx context.Context) error {
	j := r.job
	var records []load.Record
	size := 0
	for rec, err := range j.Inputs[r.input].Records(j.state.Offset) {
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if records, size = append(records, rec), size+len(rec.Text); len(records) < batchLines && size < batchBytes {
			continue
		}
		r.start(records)
		records, size = make([]load.Record, 0, batchLines), 0
		if !j.isCheckpointDue() {
			err = r.await(4 * len(j.workers))
		} else if err = r.await(0); err == nil {
			err = j.checkpoint(ctx)
		}
		if err != nil {
			return err
		}
	}
	if len(records) > 0 {
		r.start(records)
	}
	return ctx.Err() // an interrupt also ends the writer of a pipe, which looks like the end of the input
}

func (r *inputReader) start(records []load.Record) {
	b := batch{records, make(chan error, 1)}
	r.pending = append(r.pending, b)
	go func() { b.done <- r.parse(records) }()
}

// await waits until at most limit batches are pending.
func (r *inputReader) await(limit int) (err error) {
	j := r.job
	for ; len(r.pending) > limit; r.pending = r.pending[1:] {
		if err = cmp.Or(err, <-r.pending[0].done); err != nil {
			continue
		}
		for _, rec := range r.pending[0].records {
			if rec.Fault != "" {
				j.state.Bad++
				j.OnBad(r.input, load.BadLine{Line: rec.Line, Entry: rec.Entry, Reason: rec.Fault})
				at := position{int64(r.input), rec.End, rec.Line, rec.Entry}
				err = cmp.Or(err, j.spools[findings].Add(0, at.append([]byte{findingInvalid}), []byte(rec.Fault)))
			}
			accesses, _ := load.Accesses(rec.Text)
			j.state.AccessesLeftOut += accesses
			j.state.Lines, j.state.Offset = j.state.Lines+1, rec.End
		}
		j.OnProgress(Progress{Step: Reading, Done: j.state.Lines, Total: j.Patients})
	}
	return err
}

// parse adds the valid lines to the spools.
func (r *inputReader) parse(records []load.Record) error {
	engine, spools := r.job.workers[0].engine, &r.job.spools
	var key, value []byte
	for i := range records {
		rec := &records[i]
		if _, invented := load.Accesses(rec.Text); invented || rec.Fault != "" {
			continue
		}
		line, rejection := engine.Parse(rec.Text)
		if rejection != nil {
			rec.Fault = load.Reason(rejection)
			if resourceType, other := engine.OtherType(rec.Text); other {
				rec.Fault = resourceType + " is not a patient: add it with vertebra load after the restore"
			}
			continue
		}
		at := position{int64(r.input), rec.End, rec.Line, rec.Entry}
		if err := addID(spools[ids], line, at); err != nil {
			return err
		}
		key = at.append(append(key[:0], line.Subject...))
		value = append(value[:0], 0)
		if line.Survivor != "" {
			// The value starts with the merged number, because a group's key does not have it.
			value = record.AppendBytes(value[:0], line.Subject)
			if err := spools[links].Add(0, key[:numberBytes], []byte(line.Survivor)); err != nil {
				return err
			}
		}
		value = line.Append(value)
		if err := addGrouped(spools[byNumber], numberBytes, key, value); err != nil {
			return err
		}
	}
	return nil
}

// The kinds of finding, which begin their keys.
const (
	findingInvalid = iota
	findingRejection
	findingWarning
)

// repeatReports reports what the earlier runs had reported at their last checkpoint.
func (j *job) repeatReports() error {
	for input := range j.state.Notes {
		j.reportNotes(input)
	}
	if j.state.Step <= Merging {
		return j.reportFindings(findingInvalid, findingInvalid)
	}
	return j.reportFindings(findingInvalid, findingWarning)
}

func (j *job) reportNotes(input int) {
	for _, note := range j.state.Notes[input] {
		j.OnNote(input, note)
	}
}

// reportFindings reports the findings of the kinds from first to last, each kind in input order.
func (j *job) reportFindings(first, last byte) error {
	if err := j.spools[findings].Flush(0); err != nil {
		return err
	}
	return j.spools[findings].Read(0, func(key, reason []byte) error {
		if key[0] < first || key[0] > last {
			return nil
		}
		at, report := decodePosition(key[1:]), j.OnBad
		if key[0] == findingWarning {
			report = j.OnWarning
		}
		report(int(at.input), load.BadLine{Line: at.line, Entry: at.entry, Reason: string(reason)})
		return nil
	})
}
