package admincmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// DeathsCommand returns the deaths command.
func DeathsCommand(p *cli.Program) *cobra.Command {
	r := &deathReview{Operator: &adminapi.Operator{Program: p}}
	review := cli.Command("review", "List recorded deaths that the current matching rules would doubt", cobra.NoArgs, r.run)
	review.Long = `List recorded deaths that the current matching rules would doubt.

Earlier releases could record a death for a living twin, spouse or namesake. This command checks
each automatically matched registration against the current records, oldest first. It prints the
registration, the NHS number, the time of recording and the doubts. It changes no record. The
audit log names every person whose record it reads.

Exit status: 0 nothing to review, 1 error, 2 invalid usage, 3 deaths were listed.`
	flags := review.Flags()
	r.Flags(flags)
	flags.IntVar(&r.limit, "limit", 0, "stop after examining this many registrations; 0 examines all")
	flags.StringVar(&r.after, "after", "", "continue from the position that an earlier run printed")
	flags.BoolVar(&r.json, "json", false, "print one JSON object per death, with an explanation of each doubt")
	return cli.Group("deaths", "Check the deaths that registrations have recorded", review)
}

// deathReview is the command "deaths review".
type deathReview struct {
	*adminapi.Operator
	limit int
	after string
	json  bool
}

// deathReviewPage is the number of registrations that one request examines.
const deathReviewPage = 500

// doubtedDeath is an item of the response to GET /admin/v1/deaths/review.
type doubtedDeath struct {
	Registration string    `json:"registration"`
	NHSNumber    string    `json:"nhsNumber"`
	Recorded     time.Time `json:"recorded"`
	Doubts       []struct {
		Code string `json:"code"`
		Text string `json:"text"`
	} `json:"doubts"`
}

// run requests one page after another and prints each as it arrives. If it stops early, it prints how to continue.
func (r *deathReview) run(ctx context.Context, _ []string) error {
	if r.limit < 0 {
		return cli.UsageError(&cli.SettingError{Name: "limit", Reason: "must not be negative"})
	}
	examined, listed := 0, 0
	for more := true; more; more = r.after != "" && (r.limit == 0 || examined < r.limit) {
		size := deathReviewPage
		if r.limit > 0 {
			size = min(size, r.limit-examined)
		}
		var page struct {
			Examined int            `json:"examined"`
			Deaths   []doubtedDeath `json:"deaths"`
			Next     string         `json:"next"`
		}
		query := url.Values{"limit": {strconv.Itoa(size)}, "after": {r.after}}
		err := r.Call(ctx, http.MethodGet, "deaths/review?"+query.Encode(), nil, &page)
		for i := 0; err == nil && i < len(page.Deaths); i++ {
			err = r.print(page.Deaths[i])
		}
		if err != nil && examined > 0 {
			return fmt.Errorf("deaths review: %w; continue with --after %s", err, r.after)
		} else if err != nil {
			return fmt.Errorf("deaths review: %w", err)
		}
		examined, listed, r.after = examined+page.Examined, listed+len(page.Deaths), page.Next
	}
	summary := fmt.Sprintf("%d of %d recorded deaths need review", listed, examined)
	if r.after != "" {
		summary += "; more remain: continue with --after " + r.after
	}
	if listed > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New(summary)}
	}
	_, err := fmt.Fprintln(r.Stderr, summary)
	return err
}

func (r *deathReview) print(d doubtedDeath) error {
	if r.json {
		return json.NewEncoder(r.Stdout).Encode(d)
	}
	var codes []string
	for _, doubt := range d.Doubts {
		codes = append(codes, doubt.Code)
	}
	_, err := fmt.Fprintf(r.Stdout, "%s\t%s\t%s\t%s\n", d.Registration, d.NHSNumber, d.Recorded.Format(time.RFC3339), strings.Join(codes, ","))
	return err
}
