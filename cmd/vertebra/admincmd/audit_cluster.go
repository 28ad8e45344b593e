package admincmd

import (
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/server/audit/archive"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/record"
)

// errAuditAltered is the result of a verification with findings.
func errAuditAltered() error {
	return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New("audit verify: the audit log has been altered")}
}

// clusterCheck holds the flags of audit verify --cluster.
type clusterCheck struct {
	on                    bool
	since, until, witness string
}

func (c *clusterCheck) flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&c.on, "cluster", false, "check the entries in the shards and the archive of the cluster at --admin")
	flags.StringVar(&c.since, "since", "", "with --cluster, the start of the period, such as 2026-11-20T12:00:00Z")
	flags.StringVar(&c.until, "until", "", "with --cluster, the end of the period")
	flags.StringVar(&c.witness, "witness", "",
		"with --cluster, a file that records the chains' key and ends, which every later check must find again")
	for _, other := range []string{"data", "from", "ask"} {
		cmd.MarkFlagsMutuallyExclusive("cluster", other)
	}
}

// witness is what a check of the cluster leaves for the next one.
type witness struct {
	Key  string                         `json:"key"`
	Ends map[record.Subject]archive.End `json:"ends"`
}

// request returns the request for the flags, and the key in the witness file.
func (c *clusterCheck) request() (req archive.VerifyRequest, key string, err error) {
	if c.since != "" {
		if req.From, err = time.Parse(time.RFC3339, c.since); err != nil {
			return req, "", cli.UsageError(cli.NotATime("since"))
		}
	}
	if c.until != "" {
		if req.To, err = time.Parse(time.RFC3339, c.until); err != nil {
			return req, "", cli.UsageError(cli.NotATime("until"))
		}
	}
	if c.witness == "" {
		return req, "", nil
	}
	var w witness
	text, err := os.ReadFile(c.witness)
	if err == nil {
		err = json.Unmarshal(text, &w)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return req, "", fmt.Errorf("audit verify: --witness: %w", err)
	}
	req.Ends = w.Ends
	return req, w.Key, nil
}

// run checks the cluster's log. If key is set, the chains must be signed with it.
func (c *clusterCheck) run(ctx context.Context, o *adminapi.Operator, key string) error {
	if public, err := hex.DecodeString(key); err != nil || key != "" && len(public) != ed25519.PublicKeySize {
		return cli.UsageError(errors.New("audit verify: --key must be 64 hexadecimal digits"))
	}
	req, witnessed, err := c.request()
	if err != nil {
		return err
	}
	var seen witness
	var findings int
	err = o.Stream(ctx, "accesses/verify", nil, req, func(resp *http.Response) (err error) {
		seen, findings, err = printReports(o.Stdout, resp.Body, key, witnessed)
		return err
	})
	if err != nil {
		return err
	}
	if findings > 0 { // the witness keeps the evidence
		return errAuditAltered()
	}
	if c.witness == "" {
		return nil
	}
	if witnessed == "" {
		fmt.Fprintf(o.Stderr, "WARNING: %s is a new witness, so no earlier check was compared with this one\n", c.witness)
	}
	return seen.write(c.witness)
}

// write replaces a file atomically.
func (w witness) write(path string) error {
	draft, err := os.Create(path + ".new")
	if err == nil {
		err = errors.Join(json.NewEncoder(draft).Encode(w), draft.Sync(), draft.Close())
	}
	if err == nil {
		err = os.Rename(draft.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("audit verify: --witness: %w", err)
	}
	return nil
}

// printReports prints the reports of a check and their totals. Each of keys, if set, must be the chains' key.
func printReports(out io.Writer, body io.Reader, keys ...string) (seen witness, findings int, err error) {
	var total archive.HomeReport
	seen.Ends = map[record.Subject]archive.End{}
	for lines, last := json.NewDecoder(body), false; !last; {
		var r archive.HomeReport
		if err := lines.Decode(&r); err != nil {
			return seen, findings, fmt.Errorf("audit verify: the check did not finish: the response was cut off: %w", err)
		}
		if r.Error != "" {
			return seen, findings, fmt.Errorf("audit verify: the check did not finish: %s", r.Error)
		}
		last, seen.Key = r.Home == "", r.Key
		prefix := ""
		if !last {
			prefix = r.Home + ": "
			seen.Ends[record.Subject(r.Home)] = r.End
		}
		for _, key := range keys {
			if last && key != "" && !strings.EqualFold(key, r.Key) {
				r.Findings = append(r.Findings, "the chains are signed with another key than "+key)
			}
		}
		for _, note := range r.Notes {
			fmt.Fprintf(out, "note: %s%s\n", prefix, note)
		}
		for _, finding := range r.Findings {
			fmt.Fprintf(out, "%s%s\n", prefix, finding)
		}
		findings += len(r.Findings)
		total.Stored.Add(r.Stored)
		total.Archived.Add(r.Archived)
		total.Expired.Add(r.Expired)
		total.Unsealed.Add(r.Unsealed)
		total.Unsigned.Add(r.Unsigned)
	}
	for _, line := range []struct {
		archive.Period
		what string
	}{
		{total.Expired, "have expired"},
		{total.Archived, "are chained, in the archive"},
		{total.Stored, "are chained, in the shards"},
		{total.Unsealed, "are not chained yet, so their removal would not be detected"},
		{total.Unsigned, "were never chained as they were written, because not all nodes supported that yet: " +
			"only changes since they were sealed can be detected"},
	} {
		if line.Entries > 0 {
			fmt.Fprintf(out, "%d entries from %s to %s %s\n",
				line.Entries, line.First.Format(time.RFC3339), line.Last.Format(time.RFC3339), line.what)
		}
	}
	fmt.Fprintf(out, "%d chains; key %s: %d findings\n", len(seen.Ends), seen.Key, findings)
	return seen, findings, nil
}

func auditArchiveCommand(o *adminapi.Operator) *cobra.Command {
	var change archive.PlanChange
	cmd := cli.Command("archive [LOCATION]", "Move old audit entries to a folder or bucket, or show where they move",
		cobra.MaximumNArgs(1), func(ctx context.Context, args []string) error {
			if len(args) > 0 {
				change.Location = args[0]
			}
			var plan archive.Plan
			if err := o.Call(ctx, http.MethodPost, "accesses/archive", change, &plan); err != nil {
				return err
			}
			printAuditPlan(o.Stdout, plan)
			return nil
		})
	cmd.Long = `Move old audit entries to a folder or bucket, or show where they move.

LOCATION is the absolute path of a directory that every node has mounted, or s3://BUCKET/PREFIX.
It then holds the only copy of those entries: backups do not include them. Queries still return them.`
	flags := cmd.Flags()
	flags.Var((*cli.Period)(&change.After), "after",
		"age at which entries move, such as 30d; 90 days unless it has been set")
	flags.BoolVar(&change.Off, "off", false, "stop moving entries; those that have moved stay in the archive")
	flags.BoolVar(&change.Inherit, "inherit", false,
		"also delete the expired objects of the cluster from which this one was restored, which must be gone")
	return cmd
}

func printAuditPlan(out io.Writer, plan archive.Plan) {
	if plan.Current == "" {
		fmt.Fprintln(out, "audit entries stay in the shards")
	}
	for _, p := range plan.Places {
		switch {
		case p.ID != plan.Current:
			fmt.Fprintf(out, "earlier entries may be in %s, under audit/%s\n", p.Location, p.ID)
		case plan.Suspended:
			fmt.Fprintf(out, "audit entries moved to %s until this cluster was restored: name an archive to continue\n",
				p.Location)
		default:
			fmt.Fprintf(out, "audit entries older than %v move to %s, under audit/%s\n", plan.After, p.Location, p.ID)
		}
	}
}
