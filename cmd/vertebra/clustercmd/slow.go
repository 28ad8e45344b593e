package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/fhir"
	"vertebra/cluster/slowlog"
	"vertebra/cmd/vertebra/cli"
)

func (c *Session) slowCommand() *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use:   "slow [REQUEST-ID]",
		Short: "Show what recent slow requests waited for, or find one by its request ID",
		Long: `Show what recent slow requests waited for, newest first, whichever node served them.

Each node keeps its latest slow requests in memory. Its setting slow-request is the threshold.
With a request ID, the exit status is 1 if no responding node has that request.`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, args []string) error {
			query := url.Values{"limit": {strconv.Itoa(limit)}, "id": args}
			if len(args) > 0 && !fhir.IsUUID(args[0]) { // it may be an NHS number, so neither send nor echo it
				return cli.UsageError(errors.New("the request ID must be a UUID"))
			}
			var report slowlog.Report
			if err := c.Client.Call(ctx, http.MethodGet, "slow-requests?"+query.Encode(), nil, &report); err != nil {
				return err
			}
			if err := c.print(report, slowText(report)); err != nil {
				return err
			}
			if len(args) > 0 && len(report.Requests) == 0 {
				return errors.New("request not found: it was not slow in the server, or is no longer kept")
			}
			return nil
		}),
	}
	cmd.Flags().IntVar(&limit, "limit", slowlog.DefaultLimit, "maximum number of requests to show")
	return cmd
}

func slowText(report slowlog.Report) string {
	var b strings.Builder
	for _, r := range report.Requests {
		fmt.Fprintf(&b, "%s at %s on %s\n", cmp.Or(r.ID, "no request ID"), r.Ended.UTC().Format(time.DateTime), r.Node)
		fmt.Fprintf(&b, "%s/%s returned %d after %s", r.Service, r.Operation, r.Status, r.Took)
		if len(r.Avoided) > 0 {
			fmt.Fprintf(&b, ", avoiding %s", strings.Join(r.Avoided, " and "))
		}
		if r.Peer != "" {
			fmt.Fprintf(&b, ", and waited for %s", r.Peer)
		}
		b.WriteString("\n")
		for _, w := range r.Waits {
			fmt.Fprintf(&b, "%10s  %s\n", w.Took, w.Label())
		}
		fmt.Fprintf(&b, "meanwhile: %s\n\n", r.Runtime)
	}
	if len(report.Requests) == 0 {
		fmt.Fprintf(&b, "none found since %s\n", report.Since.UTC().Format(time.DateTime))
	}
	if len(report.Missing) > 0 {
		fmt.Fprintf(&b, "not searched, because unreachable: %s\n", strings.Join(report.Missing, ", "))
	}
	return strings.TrimSpace(b.String())
}
