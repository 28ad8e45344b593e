package bench

import (
	"context"
	"net/http"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
)

// fhirSession calls the FHIR services over gRPC.
type fhirSession struct {
	conn   *grpc.ClientConn
	client vertebrav1.DemographicsClient
	target Target
}

func (s *fhirSession) close() { _ = s.conn.Close() }

func (s *fhirSession) ask(ctx context.Context, q readRequest) ([]patientResponse, error) {
	ctx = metadata.AppendToOutgoingContext(s.target.withCredentials(ctx), "x-request-id", uuid.NewString())
	if s.target.MaxAge > 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, "cache-control", s.target.cacheControl())
	}
	var told metadata.MD
	body, err := s.client.ReadPatient(ctx, &vertebrav1.ReadPatientRequest{NhsNumber: q.numbers[0]}, grpc.Header(&told))
	a := call.Response{Header: http.Header{"Etag": told.Get("etag"), "Age": told.Get("age")}}
	return []patientResponse{{body: body.GetData(), version: a.Version(), age: a.Age()}}, err
}

// unarySession asks the locator for one record at a time.
type unarySession struct {
	conn   *grpc.ClientConn
	client vertebrav1.LocatorClient
	target Target
}

func (s *unarySession) close() { _ = s.conn.Close() }

func (s *unarySession) ask(ctx context.Context, q readRequest) ([]patientResponse, error) {
	if q.record != nil {
		response, err := s.client.Get(s.target.withCredentials(ctx), &vertebrav1.GetRequest{
			Selection: &vertebrav1.Selection{NhsNumber: q.numbers[0]}, Freshness: s.target.freshness()})
		return []patientResponse{{body: kindsIn(response.GetHeld()), age: ageOf(response.GetHeld())}}, err
	}
	response, err := s.client.Get(s.target.withCredentials(ctx), &vertebrav1.GetRequest{Selection: patientOf(q.numbers[0]), Freshness: s.target.freshness()})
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
	conn   *grpc.ClientConn
	client vertebrav1.LocatorClient
	target Target
	stream vertebrav1.Locator_StreamClient
	end    context.CancelFunc
	sent   uint64
}

func (s *streamSession) close() {
	s.leave()
	_ = s.conn.Close()
}

func (s *streamSession) leave() {
	if s.end != nil {
		s.end()
	}
	s.stream, s.end = nil, nil
}

func (s *streamSession) ask(ctx context.Context, q readRequest) ([]patientResponse, error) {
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
	if s.stream == nil {
		var streaming context.Context
		streaming, s.end = context.WithCancel(s.target.withCredentials(context.WithoutCancel(ctx)))
		stream, err := s.client.Stream(streaming)
		if err != nil {
			s.leave()
			return nil, err
		}
		s.stream = stream
	}
	defer context.AfterFunc(ctx, s.end)()
	s.sent++
	if err := s.stream.Send(&vertebrav1.StreamRequest{Id: s.sent, Freshness: s.target.freshness(), Operations: operations}); err != nil {
		defer s.leave()
		return nil, errClosed
	}
	response, err := s.stream.Recv()
	if err != nil {
		defer s.leave()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, err
	}
	return answersOf(response, len(operations)), nil
}

// answersOf splits a batch response. A missing result is a fault.
func answersOf(response *vertebrav1.StreamResponse, people int) []patientResponse {
	answers := make([]patientResponse, people)
	for i := range answers {
		switch {
		case i >= len(response.Results):
			answers[i].fault = faultNoAnswer
		case response.Results[i].GetError() != nil:
			answers[i].fault = faultOfStatus(int(response.Results[i].GetError().HttpStatus))
		default:
			held := response.Results[i].GetHeld()
			answers[i] = patientResponse{body: patientIn(held), version: versionIn(held), age: ageOf(held), everything: held}
		}
	}
	return answers
}
