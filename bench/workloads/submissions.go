package workloads

import (
	"fmt"
	"maps"
	"net/http"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
)

// SubmissionService is the mailbox that receives submissions.
const SubmissionService = "X26HC038"

// CreateServiceMailbox returns the admin request that registers a mailbox for a built-in service.
func CreateServiceMailbox(id string) call.Request {
	return post("/admin/v1/mailboxes",
		`{"mailbox_id":%q,"ods_code":"X26","password":"password","shared_key":"key","service":true}`, id)
}

// SubmissionHeader returns the headers that address a file to the submission service.
func SubmissionHeader() http.Header {
	return http.Header{"Mex-To": {SubmissionService}, "Mex-Workflowid": {"DSP_SUBMISSION"}}
}

// Counts holds the number of a submission's lines with each outcome, such as "stored". A missing outcome counts as 0.
type Counts map[string]int64

// ParseCounts returns the counts in the first line of a report.
func ParseCounts(report []byte) Counts {
	counts := Counts{}
	for _, outcome := range []string{"stored", "replaced", "unchanged", "deleted", "refused", "unmatched"} {
		counts[outcome] = gjson.GetBytes(report, outcome).Int()
	}
	return counts.nonZero()
}

// Check compares a report's counts with the expected ones.
func (c Counts) Check(want Counts) error {
	if !maps.Equal(c.nonZero(), want.nonZero()) {
		return fmt.Errorf("the report counts %v, want %v", c, want)
	}
	return nil
}

func (c Counts) nonZero() Counts {
	c = maps.Clone(c)
	maps.DeleteFunc(c, func(_ string, n int64) bool { return n == 0 })
	return c
}
