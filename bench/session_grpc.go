package bench

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
)

// fhirSession calls the FHIR services over gRPC.
type fhirSession struct {
	*grpcConn
	client vertebrav1.DemographicsClient
}

func (s *fhirSession) read(ctx context.Context, q readRequest) ([]patientResponse, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, "x-request-id", uuid.NewString())
	if s.target.MaxAge > 0 {
		seconds := strconv.Itoa(int(s.target.MaxAge.Seconds()))
		ctx = metadata.AppendToOutgoingContext(ctx, "vertebra-max-age", seconds)
	}
	var header metadata.MD
	body, err := s.client.ReadPatient(ctx, &vertebrav1.ReadPatientRequest{NhsNumber: q.numbers[0]}, grpc.Header(&header))
	a := call.Response{Header: http.Header{"Etag": header.Get("etag"), "Age": header.Get("age")}}
	return []patientResponse{{body: body.GetData(), version: a.Version(), age: a.Age()}}, err
}

// unarySession asks the locator for one record at a time.
type unarySession struct {
	*grpcConn
	client vertebrav1.LocatorClient
}

func (s *unarySession) read(ctx context.Context, q readRequest) ([]patientResponse, error) {
	if q.record != nil {
		response, err := s.client.Get(ctx, &vertebrav1.GetRequest{
			Selection: &vertebrav1.Selection{NhsNumber: q.numbers[0]}, Freshness: s.target.freshness()})
		return []patientResponse{{body: kindsIn(response.GetHeld()), age: ageOf(response.GetHeld())}}, err
	}
	response, err := s.client.Get(ctx, &vertebrav1.GetRequest{
		Selection: patientOf(q.numbers[0]), Freshness: s.target.freshness()})
	return []patientResponse{{body: patientIn(response.GetHeld()), age: ageOf(response.GetHeld())}}, err
}

// ageOf returns the reported age of a response, or call.NoAge.
func ageOf(held *vertebrav1.Held) time.Duration {
	if held.GetAge() == nil {
		return call.NoAge
	}
	return held.GetAge().AsDuration()
}

// versionIn is the version of the Patient, 0 without one.
func versionIn(held *vertebrav1.Held) uint64 {
	for _, record := range held.GetRecords() {
		if record.Kind == vertebrav1.Kind_KIND_PATIENT {
			return record.Version
		}
	}
	return 0
}

// patientOf selects only the Patient, to match the other protocols.
func patientOf(number string) *vertebrav1.Selection {
	return &vertebrav1.Selection{NhsNumber: number, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}}
}

func patientIn(held *vertebrav1.Held) []byte {
	for _, record := range held.GetRecords() {
		if record.Kind == vertebrav1.Kind_KIND_PATIENT {
			return record.Json
		}
	}
	return nil
}

// streamSession sends batches of reads on one stream and waits for each.
type streamSession struct {
	*grpcConn
	client vertebrav1.LocatorClient
	stream vertebrav1.Locator_StreamClient
	end    context.CancelFunc
	sent   uint64
	// token is the one with which the stream was opened.
	token string
}

func (s *streamSession) close() {
	s.endStream()
	s.grpcConn.close()
}

func (s *streamSession) endStream() {
	if s.end != nil {
		s.end()
	}
	s.stream, s.end = nil, nil
}

func (s *streamSession) read(ctx context.Context, q readRequest) ([]patientResponse, error) {
	operations := make([]*vertebrav1.Operation, len(q.numbers))
	for i, number := range q.numbers {
		selection := patientOf(number)
		if q.record != nil {
			selection.Kinds = nil // everything
		}
		operations[i] = &vertebrav1.Operation{Operation: &vertebrav1.Operation_Get{Get: selection}}
	}
	return s.exchange(ctx, operations)
}

// exchange sends one batch and waits for its results. It reopens the stream if necessary, so a broken stream costs one
// batch. The stream outlives ctx, unless ctx ends during the call.
func (s *streamSession) exchange(ctx context.Context, operations []*vertebrav1.Operation) ([]patientResponse, error) {
	token, err := s.target.token(ctx, locatorCaller(operations[0].GetPutPerson()))
	if err != nil {
		return nil, err
	}
	if token != s.token { // a stream stops working when its token expires
		s.endStream()
		s.token = token
	}
	if s.stream == nil {
		var streaming context.Context
		streaming, s.end = context.WithCancel(s.target.withCredentials(context.WithoutCancel(ctx), token))
		stream, err := s.client.Stream(streaming)
		if err != nil {
			s.endStream()
			return nil, err
		}
		s.stream = stream
	}
	defer context.AfterFunc(ctx, s.end)()
	s.sent++
	if err := s.stream.Send(&vertebrav1.StreamRequest{Id: s.sent, Freshness: s.target.freshness(), Operations: operations}); err != nil {
		defer s.endStream()
		return nil, errClosed
	}
	response, err := s.stream.Recv()
	if err != nil {
		defer s.endStream()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, err
	}
	return responsesOf(response, len(operations)), nil
}

// responsesOf splits a batch response. A missing result is a fault.
func responsesOf(response *vertebrav1.StreamResponse, people int) []patientResponse {
	responses := make([]patientResponse, people)
	for i := range responses {
		switch {
		case i >= len(response.Results):
			responses[i].fault = faultNoResponse
		case response.Results[i].GetError() != nil:
			responses[i].fault = faultOfStatus(int(response.Results[i].GetError().HttpStatus))
		default:
			held := response.Results[i].GetHeld()
			responses[i] = patientResponse{body: patientIn(held), version: versionIn(held), age: ageOf(held), everything: held}
		}
	}
	return responses
}
