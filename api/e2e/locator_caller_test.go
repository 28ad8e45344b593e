package e2e

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/api/server/tokens"
)

// newTokenRig returns a rig that stores its tokens in the cluster.
func newTokenRig(t *testing.T, limits edge.Limits) *rig {
	t.Helper()
	r := &rig{cluster: &apitest.Cluster{Time: testDate()}, log: &lines{}}
	r.edge = newEdge(t, api.Config{
		Cluster: r.cluster, Access: access.Strict{Tokens: tokens.Store{Cluster: r.cluster}}, Limits: limits, Log: r.log.logger(),
		Random: &counter{}, Audiences: func(string) bool { return true },
	})
	return r
}

// locatorCalls calls every method of the locator once, with a token.
func locatorCalls(t *testing.T, conn *grpc.ClientConn) map[string]error {
	t.Helper()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer t")
	client := vertebrav1.NewLocatorClient(conn)
	_, get := client.Get(ctx, &vertebrav1.GetRequest{})
	_, many := client.GetMany(ctx, &vertebrav1.GetManyRequest{})
	_, write := client.Write(ctx, &vertebrav1.WriteRequest{})
	stream, err := client.Stream(ctx)
	if err == nil {
		_, err = stream.Recv()
	}
	return map[string]error{"Get": get, "GetMany": many, "Write": write, "Stream": err}
}

func TestLocatorServesAPatientUnderEitherNumber(t *testing.T) {
	t.Parallel()
	numbers := []string{self, someone, harold.number}
	r := newPersonaRig(t, nil, "patient-access:"+self, "patient-access:"+someone)
	r.loadPerson(patientWithLocation(self, "U", "Quincey"))
	r.loadPerson(harold.plain())
	r.merge(someone, self)
	client := vertebrav1.NewLocatorClient(r.dial(t))
	for _, own := range numbers[:2] {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer patient-access:"+own)
		for _, n := range numbers {
			got, err := client.Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: n}})
			if n == harold.number && status.Code(err) != codes.PermissionDenied ||
				n != harold.number && got.GetHeld().GetNhsNumber() != self {
				t.Errorf("%s reads %s: %v, %v", own, n, got, err)
			}
		}
	}
}

// A panic during authentication fails only that call, releases its admission slot, and is logged with the ID in the
// response.
func TestPanicWhileLocatorIdentifies(t *testing.T) {
	t.Parallel()
	r := newTokenRig(t, edge.Limits{Concurrent: 1})
	r.cluster.Before = func(context.Context, string) error { panic("Smith") }
	for name, err := range locatorCalls(t, r.dial(t)) {
		if status.Code(err) != codes.Internal {
			t.Errorf("%s: %v", name, err)
		}
	}
	if log := r.log.String(); strings.Count(log, "message_id") != 4 || strings.Contains(log, "Smith") {
		t.Error(log)
	}
}

// No token is looked up without an admission slot, even for the locator or an unknown method.
func TestAuthenticationNeedsAdmission(t *testing.T) {
	t.Parallel()
	r := newTokenRig(t, edge.Limits{Concurrent: 1, Wait: 50 * time.Millisecond})
	var looks atomic.Int32
	inside, leave, left := make(chan struct{}), make(chan struct{}), make(chan struct{})
	r.cluster.Before = func(context.Context, string) error {
		if looks.Add(1) == 1 {
			close(inside)
			<-leave
		}
		return errors.New("nobody is known")
	}
	conn, base := r.dial(t), r.serve(t).URL
	go func() {
		defer close(left)
		ctx := metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer first")
		_, _ = vertebrav1.NewLocatorClient(conn).Get(ctx, &vertebrav1.GetRequest{})
	}()
	<-inside
	for name, err := range locatorCalls(t, conn) {
		if err == nil {
			t.Errorf("%s is answered", name)
		}
	}
	if code, _ := audited(t, http.MethodPut, base+"/de-id/v1/pseudonymise", "Authorization", "Bearer t"); code != http.StatusTooManyRequests {
		t.Errorf("a method that is not there: %d", code)
	}
	if n := looks.Load(); n > 2 {
		t.Errorf("%d are looked up, with a place for one read and one write", n)
	}
	close(leave)
	<-left
}

// A stream rejects operations that arrive after its token has expired.
func TestStreamEndsWithItsToken(t *testing.T) {
	t.Parallel()
	r := newTokenRig(t, edge.Limits{})
	caller, _ := access.PersonaCaller("healthcare-worker")
	caller.Expires = r.cluster.Time.Add(10 * time.Minute)
	if err := (tokens.Store{Cluster: r.cluster}).PutToken(t.Context(), access.TokenID("t"), caller); err != nil {
		t.Fatal(err)
	}
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer t"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []int32{http.StatusNotFound, http.StatusUnauthorized} {
		if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{get("9000000009")}}); err != nil {
			t.Fatal(err)
		}
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if got := resp.GetResults()[0].GetError().GetHttpStatus(); got != want {
			t.Errorf("%d, want %d", got, want)
		}
		r.cluster.Time = caller.Expires
	}
}
