package harness

import (
	"bufio"
	"context"
	"io"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/history"
)

// startCluster starts a cluster for the plan's patients, and imports them if the plan says so.
func (p Plan) startCluster(ctx context.Context, lab faults.Config) (*faults.Cluster, error) {
	lab.InventedAccesses = p.Load.Years > 0
	if p.Import {
		lab.Import = func(w io.Writer) error { return p.writePeople(ctx, w, 0, p.Load.People) }
	}
	return faults.StartCluster(ctx, lab)
}

// loadPeople loads the patients from first to just before end unless they were imported, and then the past accesses to
// them.
func (p Plan) loadPeople(ctx context.Context, cluster *faults.Cluster, first, end int) error {
	return fill(ctx, cluster, func(w io.Writer) error {
		if !p.Import {
			if err := p.writePeople(ctx, w, first, end); err != nil {
				return err
			}
		}
		if p.Load.Years == 0 || p.Lab.NoAudit {
			return nil
		}
		return p.livedIn(first, end).WriteAccesses(ctx, w)
	})
}

// writePeople writes patients with their history, except for the accesses.
func (p Plan) writePeople(ctx context.Context, w io.Writer, first, end int) error {
	if p.Load.Years > 0 {
		return p.livedIn(first, end).WriteStored(ctx, w)
	}
	buffered, generator := bufio.NewWriterSize(w, 1<<18), p.Load.Population().Generator()
	var line []byte
	for i := first; i < end; i++ {
		line = append(generator.Person(i).AppendLine(line[:0]), '\n')
		if _, err := buffered.Write(line); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// livedIn returns patients with their history. The summaries that the clients read by ID must stay the current ones.
func (p Plan) livedIn(first, end int) history.Population {
	return history.Population{
		Generator: history.New(p.Load.Population().Generator()), First: first, End: end,
		Span: history.Years(p.Load.Years, history.Today()), OmitSummaries: bench.Records{}.HasSummary,
	}
}
