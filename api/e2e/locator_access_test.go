package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc/metadata"

	"vertebra/api/framework/access"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

// openBatches opens a stream, and returns a function that sends a batch and returns the statuses of its operations.
func openBatches(ctx context.Context, t *testing.T, r *rig) func(...*vertebrav1.Operation) []int32 {
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return func(operations ...*vertebrav1.Operation) (statuses []int32) {
		t.Helper()
		if err := stream.Send(&vertebrav1.StreamRequest{Operations: operations}); err != nil {
			t.Fatal(err)
		}
		response, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, result := range response.GetResults() {
			statuses = append(statuses, max(http.StatusOK, result.GetError().GetHttpStatus()))
		}
		return statuses
	}
}

func TestStreamEndsWithItsSession(t *testing.T) {
	t.Parallel()
	r := newParityRig(t)
	p := r.patients[0]
	for caller, user := range map[string]string{"worker": "1", "patient": p.number} {
		send := openBatches(r.contextOf(caller, p), t, r.rig)
		if got := send(get(p.number)); got[0] != http.StatusOK {
			t.Fatalf("%s: %d", caller, got)
		}
		if status, body := r.operate(t, "POST", "sessions/end", `{"user":"`+user+`"}`); status != http.StatusOK {
			t.Fatal(status, body)
		}
		r.accesses.take()
		version := r.versionOf(p)
		got := send(get(p.number), patch(p.number, version, uuid.NewString(), "male"))
		if !slices.Equal(got, []int32{401, 401}) || r.versionOf(p) != version {
			t.Errorf("%s, after the session has ended: %d", caller, got)
		}
		if entries := r.accesses.take(); strings.Count(fmt.Sprint(entries), "for "+p.number+": 401") != 2 {
			t.Errorf("%s: the audit entries are %q", caller, entries)
		}
	}
}

// The operations that a slow batch has not begun are rejected once the token is no longer valid.
func TestSlowBatchEndsWithItsSession(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T) {
		r := newRig(t, edge.Limits{})
		r.load(t, "testdata/people.ndjson")
		r.tokens[access.TokenID("a-user")], _ = access.PersonaCaller("user:clinician")
		var once sync.Once
		r.cluster.Before = func(context.Context, string) error {
			once.Do(func() {
				clear(r.tokens)
				time.Sleep(time.Second)
			})
			return nil
		}
		send := openBatches(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer a-user"), t, r)
		if got := send(get("9000000009"), get("9000000009"), get("9000000025")); !slices.Equal(got, []int32{200, 401, 401}) {
			t.Error(got)
		}
	})
}

// A limit of a service or operation holds for the locator, whether or not a read names its kinds.
func TestLocatorEnforcesTheLimitsOfCounterparts(t *testing.T) {
	t.Parallel()
	const number = "9000000009"
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	for _, change := range []string{
		`{"of":"service","name":"summaries","to":{"quota":"2/1d"}}`,
		`{"of":"operation","name":"demographics/PatchPatient","to":{"quota":"1/1d"}}`,
	} {
		if status, body := r.operate(t, "POST", "limits", change); status != http.StatusOK {
			t.Fatal(status, body)
		}
	}
	read := func(kinds ...vertebrav1.Kind) *vertebrav1.Operation {
		operation := get(number)
		operation.GetGet().Kinds = kinds
		return operation
	}
	summary, stale := read(vertebrav1.Kind_KIND_SUMMARY), patch(number, 99, auditedID, "male")
	got := openBatches(t.Context(), t, r)(summary, read(), summary, read(), get(number), stale, stale)
	if want := []int32{200, 200, 429, 429, 200, 409, 429}; !slices.Equal(got, want) {
		t.Errorf("got %d, want %d", got, want)
	}
}

// Each operation of a batch is audited under its own patient and request ID, even if the batch is rejected as a whole.
func TestAuditEntriesOfBatchedOperations(t *testing.T) {
	t.Parallel()
	numbers := []string{"9000000009", "9000000017", "9000000025", "9000000033", "9000000041"}
	accesses := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{BatchOperations: len(numbers)}, nil, accesses)
	r.put(t, plainPatient(numbers[0]), plainPatient(numbers[1]))
	client := vertebrav1.NewLocatorClient(r.dial(t))
	check := func(name string, want ...string) {
		t.Helper()
		var got []string
		for _, e := range accesses.entries {
			var patients []string
			for _, subject := range e.Subjects {
				patients = append(patients, string(subject))
			}
			got = append(got, strings.TrimSpace(fmt.Sprintln(e.Operation, patients, e.Status, e.Request)))
		}
		accesses.take()
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	getMany := func(numbers ...string) {
		request := &vertebrav1.GetManyRequest{}
		for _, number := range numbers {
			request.Selections = append(request.Selections, get(number).GetGet())
		}
		_, _ = client.GetMany(t.Context(), request)
	}

	getMany(append(numbers, "9000000068")...)
	check("too many reads", fmt.Sprint("Get ", numbers, " 413"))
	getMany("1", numbers[0])
	check("an invalid number", "Get [] 400", "Get [9000000009] 200")

	first, second := uuid.NewString(), uuid.NewString()
	send := openBatches(requestContext(t), t, r)
	malformed := put(numbers[2], "Smith")
	malformed.GetPutPerson().Json = []byte(`{"resourceType":"Patient","id":"9000000025","name":7}`)
	send(patch(numbers[0], 1, first, "female"), patch(numbers[1], 1, second, "female"), malformed)
	check("writes", "PatchPerson [9000000009] 200 "+first, "PatchPerson [9000000017] 200 "+second,
		"PutPerson [9000000025] 400 "+auditedID)

	retry := &vertebrav1.WriteRequest_PatchPerson{PatchPerson: patch(numbers[0], 1, first, "female").GetPatchPerson()}
	_, _ = client.Write(t.Context(), &vertebrav1.WriteRequest{Write: retry})
	check("a single patch", "PatchPerson [9000000009] 200 "+first)
	_, _ = client.Write(requestContext(t), &vertebrav1.WriteRequest{Write: retry})
	check("a single patch with a header", "PatchPerson [9000000009] 200 "+auditedID)
}

// The scope for loading is enough to find the merges that lead to no valid record.
func TestLoaderChecksMergesWithItsOwnScope(t *testing.T) {
	t.Parallel()
	r := newParityRig(t)
	merged := func(number, into string) string {
		return fmt.Sprintf(`{"resource":%s,"pds":{"supersededBy":%q}}`+"\n", plainPatient(number), into)
	}
	var warned []int64
	input := strings.NewReader(merged("9000000041", someone) + merged("9000000025", "9000000033"))
	summary, err := load.Run(r.contextOf("loader", parityPatient{}), vertebrav1.NewLocatorClient(r.conn), input,
		load.Options{OnWarning: func(bad load.BadLine) { warned = append(warned, bad.Line) }})
	if err != nil || summary.Loaded != 2 || !slices.Equal(warned, []int64{2}) {
		t.Errorf("%+v, warnings about lines %d, %v", summary, warned, err)
	}
}
