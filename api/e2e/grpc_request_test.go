package e2e

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

// Different calls that share a request ID all execute. HTTP distinguishes them by path, and gRPC by message.
func TestUnaryCallsSharingRequestID(t *testing.T) {
	t.Parallel()
	connection := newRig(t, edge.Limits{}).dial(t)
	t.Run("pointers", func(t *testing.T) {
		client := vertebrav1.NewPointerProducerClient(connection)
		ctx := producerContext(t)
		ids := [2]string{}
		for i := range ids {
			var header metadata.MD
			sent := fhirBody(pointerTo(fmt.Sprint("Y05868-", i), "9990000018")) // the server makes its own id
			if _, err := client.CreatePointer(ctx, &vertebrav1.CreatePointerRequest{Body: sent}, grpc.Header(&header)); err != nil {
				t.Fatal(err)
			}
			ids[i] = path.Base(strings.Join(header.Get("location"), ""))
		}
		checkBothEnd(t, ids, func(id string) error {
			_, err := client.DeletePointer(ctx, &vertebrav1.DeletePointerRequest{Id: id})
			return err
		}, func(id string) error {
			_, err := client.ReadOwnPointer(ctx, &vertebrav1.ReadPointerRequest{Id: id})
			return err
		})
	})
	t.Run("subscriptions to signals", func(t *testing.T) {
		client := vertebrav1.NewEventSignalsClient(connection)
		ctx := requestContext(t, "authorization", "Bearer app:mns", "x-correlation-id", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
		ids := [2]string{}
		for i := range ids {
			sent := fmt.Sprintf(`{"resourceType":"Subscription","status":"requested","reason":"","criteria":"eventType=mns-test-signal-%d",
				"channel":{"type":"message","endpoint":"mesh://X26ABC1?workflow_id=W","payload":"application/json"}}`, i+1)
			body, err := client.SubscribeSignals(ctx, &vertebrav1.SubscribeSignalsRequest{Body: fhirBody(sent)})
			if err != nil {
				t.Fatal(err)
			}
			ids[i] = strings.Trim(strings.TrimPrefix(string(body.GetData()), `{"id":`), `"}`)
		}
		checkBothEnd(t, ids, func(id string) error {
			_, err := client.UnsubscribeSignals(ctx, &vertebrav1.SubscriptionRequest{Id: id})
			return err
		}, func(id string) error {
			_, err := client.ReadSignals(ctx, &vertebrav1.SubscriptionRequest{Id: id})
			return err
		})
	})
}

// gRPC accepts a body without a content type exactly where HTTP does.
func TestUnaryBodyWithoutType(t *testing.T) {
	t.Parallel()
	connection := newRig(t, edge.Limits{}).dial(t)
	body := &httpbody.HttpBody{Data: []byte(`{}`)}
	_, err := vertebrav1.NewDemographicsClient(connection).CreatePatient(requestContext(t), &vertebrav1.CreatePatientRequest{Body: body})
	checkDetail(t, err, codes.InvalidArgument, "Missing value - 'name'")
	_, err = vertebrav1.NewPointerProducerClient(connection).CreatePointer(producerContext(t), &vertebrav1.CreatePointerRequest{Body: body})
	checkDetail(t, err, codes.InvalidArgument, "resourceType: Field required")
	_, err = vertebrav1.NewDemographicsClient(connection).PatchPatient(requestContext(t, "if-match", `W/"2"`), &vertebrav1.PatchPatientRequest{NhsNumber: "9000000009", Body: body})
	checkDetail(t, err, codes.InvalidArgument, "UNSUPPORTED_SERVICE")
}

// Server errors use each service's own error codes over gRPC, as they do over HTTP.
func TestUnaryErrorsUseServiceFormat(t *testing.T) {
	t.Parallel()
	connection := newRig(t, edge.Limits{}).dial(t)
	const wrong = "no position"
	ctx := metadata.AppendToOutgoingContext(producerContext(t), "vertebra-position", wrong)
	_, err := vertebrav1.NewPointerConsumerClient(connection).ReadPointer(ctx, &vertebrav1.ReadPointerRequest{Id: "Y05868-x"})
	checkDetail(t, err, codes.InvalidArgument, `https://fhir.nhs.uk/ValueSet/Spine-ErrorOrWarningCode-1`)
	_, err = vertebrav1.NewSummariesClient(connection).FindSummary(requestContext(t, "authorization", "Bearer application-restricted", "vertebra-position", wrong), &vertebrav1.FindSummaryRequest{})
	checkDetail(t, err, codes.InvalidArgument, `{\"text\":\"Invalid value in header 'Vertebra-Position'\"}`)
	_, err = vertebrav1.NewDemographicsClient(connection).ReadPatient(requestContext(t, "vertebra-position", wrong), &vertebrav1.ReadPatientRequest{NhsNumber: "9000000009"})
	checkDetail(t, err, codes.InvalidArgument, `https://fhir.nhs.uk/R4/CodeSystem/Spine-ErrorOrWarningCode`)
}

// producerContext returns a context for calls by the organisation Y05868.
func producerContext(t *testing.T) context.Context {
	return requestContext(t, "nhsd-correlation-id", "c", "nhsd-client-rp-details", `{"developer.app.name":"name","developer.app.id":"app"}`,
		"nhsd-connection-metadata", `{"nrl.ods-code":"Y05868","nrl.app-id":"app","nrl.permissions":["allow-all-pointer-types"]}`)
}

func fhirBody(data string) *httpbody.HttpBody {
	return &httpbody.HttpBody{ContentType: "application/fhir+json", Data: []byte(data)}
}

// checkBothEnd deletes both resources twice under one request ID, and checks that they are gone.
func checkBothEnd(t *testing.T, ids [2]string, end, read func(id string) error) {
	t.Helper()
	for _, id := range [...]string{ids[0], ids[1], ids[0], ids[1]} {
		if err := end(id); err != nil {
			t.Errorf("end %s: %v", id, err)
		}
	}
	for i, id := range ids {
		if err := read(id); status.Code(err) != codes.NotFound {
			t.Errorf("number %d was said to have ended: %v", i, err)
		}
	}
}
