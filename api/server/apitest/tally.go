package apitest

import (
	"context"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/tidwall/gjson"

	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// StoredTally returns the true counts of a clinical audit by practice, three for each group. No client can get them, so
// it decodes the records of the job with the given URL.
func StoredTally(ctx context.Context, c backend.Cluster, jobURL string) (map[string][]int, error) {
	job, err := readBodies(ctx, c, record.ControlPrefix+"bulk/"+path.Base(jobURL), record.BulkJobs)
	if err != nil {
		return nil, err
	}
	tally, subject := map[string][]int{}, gjson.GetBytes(job, "tally.0.subject").Str
	if subject == "" {
		return tally, nil
	}
	pieces, err := readBodies(ctx, c, subject, record.BulkPieces)
	if err != nil {
		return nil, err
	}
	decoder, _ := zstd.NewReader(nil) // it has no options that could be invalid
	defer decoder.Close()
	text, err := decoder.DecodeAll(pieces, nil)
	for line := range strings.Lines(string(text)) {
		counts, _, _ := strings.Cut(line, " /") // the rest seeds the noise
		fields := strings.Fields(counts)
		for _, field := range fields[1:] {
			n, err := strconv.Atoi(field)
			if err != nil {
				return nil, err
			}
			tally[fields[0]] = append(tally[fields[0]], n)
		}
	}
	return tally, err
}

// readBodies returns the concatenated bodies of a subject's records in a table, of which there must be one at least.
func readBodies(ctx context.Context, c backend.Cluster, subject string, table record.Table) (all []byte, _ error) {
	view, err := c.View(ctx, record.Subject(subject), base.Freshness{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for rec, err := range view.Scan(record.Subject(subject), table) {
		if err != nil {
			return nil, err
		}
		all = append(all, rec.Body...)
	}
	if all == nil {
		return nil, fmt.Errorf("apitest: %q has no records in table %d", subject, table)
	}
	return all, nil
}
