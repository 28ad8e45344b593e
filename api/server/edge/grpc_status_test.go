package edge

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"vertebra/api/fhir"
)

func TestAnErrorFitsInGRPCMetadata(t *testing.T) {
	for _, c := range []struct {
		issues, textBytes, detailBytes int
		// whole is set if the outcome must arrive unchanged.
		whole bool
	}{
		{1, 100, 0, true},
		{12, 300, 0, true},
		{12, 300, maxDetailBytes, false},
		{100, 300, 0, false},
		{1, 100_000, maxDetailBytes, false},
	} {
		var all []*fhir.Issue
		for i := range c.issues {
			text := fmt.Sprintf("fault %d ", i) + strings.Repeat("x", c.textBytes)
			all = append(all, &fhir.Issue{Severity: "error", Type: "invalid", Diagnostics: text})
		}
		body := fhir.OutcomesJSON(all...)
		s := (&Failure{Code: codes.InvalidArgument, Issue: all[0], Body: body, detailBytes: c.detailBytes}).GRPCStatus()
		details, err := proto.Marshal(s.Proto())
		if err != nil {
			t.Fatal(err)
		}
		const otherFields = 800 // the status, content type, IDs and caching, with HTTP/2's overhead
		if size := base64.RawStdEncoding.EncodedLen(len(details)) + c.detailBytes + otherFields; size > 8192 {
			t.Errorf("%+v: %d bytes of metadata", c, size)
		}
		got := string(s.Details()[0].(*httpbody.HttpBody).GetData())
		if s.Code() != codes.InvalidArgument || (got == string(body)) != c.whole {
			t.Errorf("%+v: %v with %s", c, s.Code(), got)
		}
		texts := gjson.Get(got, "issue.#.diagnostics").Array()
		if !strings.HasPrefix(texts[0].Str, "fault 0 ") {
			t.Errorf("%+v: the first issue is missing from %s", c, got)
		}
		note := fmt.Sprintf("%d of %d issues are omitted", c.issues-len(texts)+1, c.issues)
		if !c.whole && c.issues > 1 && !strings.HasPrefix(texts[len(texts)-1].Str, note) {
			t.Errorf("%+v: %s does not say %q", c, got, note)
		}
	}
}
