package e2e

import (
	"context"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/api/server/tokens"
)

// A node that is cut off accepts a user's token for stale reads, and for nothing else. The patient does not exist, so an
// accepted read ends with 404.
func TestCutOffNodeAcceptsTokensOnlyForStaleReads(t *testing.T) {
	t.Parallel()
	const number = "9000000009"
	r := newTokenRig(t, edge.Limits{})
	caller, _ := access.PersonaCaller("healthcare-worker")
	caller.Scopes = append(caller.Scopes, "urn:nhsd:apim:user-nhs-id:aal3:personal-demographics-service")
	if err := (tokens.Store{Cluster: r.cluster}).PutToken(t.Context(), access.TokenID("t"), caller); err != nil {
		t.Fatal(err)
	}
	r.cluster.Stale, r.cluster.Leaderless = time.Minute, true
	r.cluster.Before = func(_ context.Context, method string) error {
		if method == "Decide" {
			t.Error("a write was attempted")
		}
		return nil
	}

	url := r.serve(t).URL + "/personal-demographics/FHIR/R4/Patient/" + number
	for control, want := range map[string]int{
		"max-age=3600": http.StatusNotFound, "max-age=30": http.StatusServiceUnavailable,
		"no-cache": http.StatusServiceUnavailable,
	} {
		got, body := audited(t, http.MethodGet, url, "Authorization", "Bearer t", "Cache-Control", control)
		if got != want {
			t.Errorf("%s: %d, want %d: %s", control, got, want, body)
		}
	}

	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer t")
	client := vertebrav1.NewLocatorClient(r.dial(t))
	stale, selection := &vertebrav1.Freshness{MaxAge: durationpb.New(time.Hour)}, get(number).GetGet()
	_, err := client.Get(ctx, &vertebrav1.GetRequest{Selection: selection, Freshness: stale})
	if status.Code(err) != codes.NotFound {
		t.Errorf("Get: %v", err)
	}
	// These reads would fail only one by one if the token were accepted.
	for freshness, want := range map[*vertebrav1.Freshness]codes.Code{stale: codes.OK, {}: codes.Unavailable} {
		many := &vertebrav1.GetManyRequest{Selections: []*vertebrav1.Selection{selection}, Freshness: freshness}
		if _, err := client.GetMany(ctx, many); status.Code(err) != want {
			t.Errorf("GetMany with {%v}: %v, want %v", freshness, err, want)
		}
	}

	stream, err := client.Stream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	mixed := []*vertebrav1.Operation{get(number), put("9000000017", "Quarmby")}
	if err := stream.Send(&vertebrav1.StreamRequest{Operations: mixed, Freshness: stale}); err != nil {
		t.Fatal(err)
	}
	resp, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int32{http.StatusNotFound, http.StatusServiceUnavailable} {
		if got := resp.GetResults()[i].GetError().GetHttpStatus(); got != want {
			t.Errorf("operation %d of the stream: %d, want %d", i, got, want)
		}
	}
}
