package e2e

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/storage/record"
)

// An operator sees every retained version. An invalid query gets a specific error, and never a patient's data.
func TestOperatorHistory(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	const number = "9000000009"
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{
		patch(number, 2, "60E0B220-8136-4CA5-AE46-1D97EF59D068", "male")}}); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(r.edge.Operator())
	defer server.Close()
	for _, c := range []struct {
		body   string
		status int
		code   string
	}{
		{`{"nhsNumber":"9000000009"}`, 200, ""},
		{`{"nhsNumber":"9000000000"}`, 400, "INVALID_RESOURCE_ID"},
		{`{"nhsNumber":"9990000018"}`, 404, "RESOURCE_NOT_FOUND"},
		{`{"nhsNumber":"9000000009","more":1}`, 400, "INVALID_VALUE"},
		{`{"nhsNumber":"` + strings.Repeat("9", 8000) + `"}`, 400, "INVALID_VALUE"},
	} {
		resp, err := http.Post(server.URL+"/admin/v1/history", "application/json", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != c.status || gjson.GetBytes(body, "issue.0.details.coding.0.code").String() != c.code {
			t.Errorf("%.60s: %d %s", c.body, resp.StatusCode, body)
		}
		if c.status == 200 {
			versions := gjson.GetBytes(body, "entry.#.response.etag").Array()
			if len(versions) != 2 || versions[0].String() != `W/"3"` || versions[1].String() != `W/"2"` {
				t.Errorf("versions %v", versions)
			}
		}
	}
}

// The history includes every version of a record that was updated daily for years, and a truncated response cannot be
// mistaken for a complete one.
func TestOperatorHistoryIsWhole(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	const number, versions = "9000000009", 2500
	for i := range versions {
		key := record.Key{Subject: number, Table: record.Demographics}
		_, err := r.cluster.Update(t.Context(), number, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: key, Version: uint64(i + 1), Body: []byte(`{}`)}}}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	status, resp := r.operate(t, "POST", "history", `{"nhsNumber":"`+number+`"}`)
	found := gjson.Get(resp, "entry.#.response.etag").Array()
	if status != 200 || gjson.Get(resp, "total").Int() != versions || len(found) != versions || found[versions-1].String() != `W/"1"` {
		t.Errorf("%d: %d versions of %d: %.200s", status, len(found), versions, resp)
	}
}

// Operator requests about events are rejected if their target does not exist.
func TestOperatorOfEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	for path, bodies := range map[string][2]string{
		"events/stage":  {`{"event":"vaccinations-1","stage":"withdrawn"}`, `{"event":"vaccination-1","stage":"withdrawn"}`},
		"events/system": {`{"asid":"200000000115","ods":"A83008"}`, `{"asid":"20000000115","ods":"A83008"}`},
	} {
		for i, want := range [2]int{200, 400} {
			if status, resp := r.operate(t, "POST", path, bodies[i]); status != want {
				t.Errorf("%s: %d %s", bodies[i], status, resp)
			}
		}
	}
}

// A replay to an unknown recipient is rejected, because an empty replay would look like success.
func TestReplayToUnknownRecipient(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	if status, resp := r.operate(t, "POST", "mailboxes", `{"mailbox_id":"A","ods_code":"X1","password":"p","shared_key":"k"}`); status != 200 {
		t.Fatal(status, resp)
	}
	_, hook := r.operate(t, "POST", "events/webhook", `{"criteria":"eventType=pds-record-change-2","url":"http://a/b"}`)
	for whom, there := range map[string]bool{
		`"mailbox":"B"`: false, `"webhook":"B"`: false, `"webhook":"11111111-1111-4111-8111-111111111111"`: false,
		`"mailbox":"A"`: true, `"webhook":"` + gjson.Get(hook, "id").String() + `"`: true,
	} {
		status, resp := r.operate(t, "POST", "events/replay", `{"since":"2026-11-20T12:00:00Z",`+whom+`}`)
		if refused := strings.Contains(resp, "there is no such mailbox or webhook"); status != 400 || refused == there { // the fake cluster does not support replay
			t.Errorf("%s: %d %s", whom, status, resp)
		}
	}
}

// An operator can list webhooks, and so delete one whose ID was lost.
func TestOperatorListsWebhooks(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	if status, resp := r.operate(t, "POST", "events/webhook", `{"criteria":"eventType=pds-record-change-2","url":"http://a/b"}`); status != 200 {
		t.Fatal(status, resp)
	}
	_, resp := r.operate(t, "GET", "events/webhooks", "")
	id := gjson.Get(resp, "webhooks.0.id").String()
	if gjson.Get(resp, "webhooks.0.url").String() != "http://a/b" || strings.Contains(resp, "ecret") {
		t.Error(resp)
	}
	if status, resp := r.operate(t, "POST", "events/webhook", `{"id":"`+id+`"}`); status != 200 {
		t.Error(status, resp)
	}
	if _, resp := r.operate(t, "GET", "events/webhooks", ""); gjson.Get(resp, "webhooks").Exists() {
		t.Error(resp)
	}
}

// An internal error is logged with the ID that the operator receives.
func TestOperatorFaultIsLogged(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"history", "mailboxes"} {
		r := newRig(t, edge.Limits{})
		r.cluster.Before = func(context.Context, string) error { return errors.New("a defect") }
		body := map[string]string{"history": `{"nhsNumber":"9000000009"}`, "mailboxes": `{"mailbox_id":"X26HC005","password":"p"}`}[path]
		status, resp := r.operate(t, "POST", path, body)
		id := regexp.MustCompile(`[0-9a-f]{16}`).FindString(resp)
		if status != 500 || id == "" || !strings.Contains(r.log.String(), id) {
			t.Errorf("%s: %d %s, log: %s", path, status, resp, r.log.String())
		}
	}
}
