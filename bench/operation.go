package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/bench/workloads"
)

// operation is a request that is ready to send.
type operation struct {
	// asked is set for reads and searches.
	asked readRequest
	// send sends the request and returns one response per part.
	send func(ctx context.Context) ([]patientResponse, error)
	// check checks the response for part i.
	check func(i int, a patientResponse) verdict
	// If set, onResult is called with the outcome. right means that all parts were correct.
	onResult func(right bool, responses []patientResponse)
	// parts is the batch size. places holds the indexes of the patients read, for the staleness check.
	parts  int
	places []int
	// change is the lowest version of a patient that an update can create.
	change workloads.Arrival
	// If set, send stores the operation's latency there, in place of the time that it took.
	latency *time.Duration
}

// operationFunc generates an operation for a client.
type operationFunc = func(*loadClient, context.Context) (operation, error)

// operations returns the generators of all operations by name.
func operations() map[string]operationFunc {
	all := map[string]operationFunc{
		opRead: (*loadClient).drawRead, opEverything: (*loadClient).drawEverything, opUpdate: (*loadClient).drawUpdate, opPut: (*loadClient).drawPut,
		opOrder: (*loadClient).drawOrder, opRelease: (*loadClient).drawRelease, opNotify: (*loadClient).drawNotify, opTrack: (*loadClient).drawTrack,
		opInbox: (*loadClient).drawInbox, opCreate: (*loadClient).drawCreate,
		opListMailbox: (*loadClient).drawListMailbox, opCollectEvent: (*loadClient).drawCollectEvent,
		opEventDelay: (*loadClient).drawEventDelay, opNominated: (*loadClient).drawNominated,
		opPoint: (*loadClient).drawPointer, opSupersede: (*loadClient).drawSupersede, opInventory: (*loadClient).drawInventory,
		"trace-unseen": (*loadClient).drawUnseenTrace, "trace-any-age": Workload{trace: traceAnyAge}.draw,
	}
	maps.Copy(all, careOperations())
	for _, w := range slices.Concat(readWorkloads(), RecordWorkloads()) {
		if w.trace != nil || w.record != 0 && w.record != askAll {
			all[w.Name] = w.draw
		}
	}
	return all
}

// draw generates a request of the workload.
func (w Workload) draw(m *loadClient, ctx context.Context) (operation, error) {
	switch {
	case w.trace != nil:
		for range maxDraws {
			place, p, err := m.randomPatient()
			if err != nil {
				return operation{}, err
			}
			if m.load.changes && place%blockSize == forUpdates {
				continue
			}
			if query, ok := w.trace(p, m.rng); ok {
				return readOperation(m.httpClient(), readRequest{numbers: []string{string(p.Number)}, query: query}), nil
			}
		}
		return operation{}, errNoSuitablePatient
	case w.record != 0:
		q, err := m.drawRecord(ctx, w.record)
		if err != nil {
			return operation{}, err
		}
		over := HTTP
		if w.record == askAll {
			over = Unary
		}
		s, err := m.sessionFor(over)
		return readOperation(s, q), err
	}
	return m.drawRead(ctx)
}

// readOperation returns an operation that sends q over s.
func readOperation(s session, q readRequest) operation {
	return operation{asked: q, parts: len(q.numbers), send: func(ctx context.Context) ([]patientResponse, error) { return s.read(ctx, q) },
		check: func(i int, a patientResponse) verdict { return q.check(i, a) }}
}

func (m *loadClient) drawRead(context.Context) (operation, error) {
	q, places := readRequest{}, []int(nil)
	for range m.batch() {
		place, p, err := m.randomPatient()
		if err != nil {
			return operation{}, err
		}
		q.numbers, places = append(q.numbers, string(p.Number)), append(places, place)
	}
	s, err := m.sessionFor(m.load.settings.Protocol)
	o := readOperation(s, q)
	o.places = places
	return o, err
}

// batch returns the number of operations per request.
func (m *loadClient) batch() int {
	if m.load.settings.Protocol != Stream {
		return 1
	}
	return max(m.load.settings.Batch, 1)
}

// drawEverything always uses the locator, because no single FHIR request returns all of a patient's records.
func (m *loadClient) drawEverything(context.Context) (operation, error) {
	over := Unary
	if m.load.settings.Protocol == Stream {
		over = Stream
	}
	place, p, err := m.patientWithRecords()
	if err != nil {
		return operation{}, err
	}
	s, err := m.sessionFor(over)
	o := readOperation(s, readRequest{numbers: []string{string(p.Number)}, record: &recordRequest{kind: askAll, number: string(p.Number)}})
	o.check = func(_ int, a patientResponse) verdict {
		body := a.body
		if a.everything != nil {
			body = kindsIn(a.everything)
		}
		switch {
		case a.fault != "":
			return verdict{fault: a.fault}
		case gjson.GetBytes(body, "patient").Str != string(p.Number) || gjson.GetBytes(body, "pointers").Int() < PointersEach:
			return verdict{fault: faultOther}
		}
		return verdict{}
	}
	o.places = []int{place}
	return o, err
}

// drawUpdate toggles the gender of a patient that only this client updates. If the version is not cached, it first
// makes an untimed read.
func (m *loadClient) drawUpdate(ctx context.Context) (operation, error) {
	place, p, err := m.load.people.draw(func() int { return m.ownedIndex(forUpdates) })
	if err != nil {
		return operation{}, err
	}
	return m.updateOf(ctx, place, string(p.Number))
}

// updateOf returns the update of the patient with an index.
func (m *loadClient) updateOf(ctx context.Context, place int, number string) (_ operation, err error) {
	known, ok := m.versions[place]
	if !ok {
		if known, err = m.lookUp(ctx, number); err != nil {
			return operation{}, err
		}
	}
	next := patientState{known.version + 1, "male"}
	if known.gender == "male" {
		next.gender = "female"
	}
	body := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, next.gender)
	o := operation{parts: 1, check: func(_ int, a patientResponse) verdict {
		if a.fault == "" && a.version != 0 && a.version < next.version {
			return verdict{fault: faultOther}
		}
		return verdict{fault: a.fault}
	}}
	o.change = workloads.Arrival{Of: number, Nth: int(next.version)}
	o.onResult = func(right bool, responses []patientResponse) {
		delete(m.versions, place) // a failed update may have been applied
		if right {
			next.version = max(next.version, responses[0].version) // the first change after a restore jumps ahead
			m.versions[place] = next
			a := &m.load.acknowledged[place]
			a.at.Store(time.Now().UnixNano())
			a.version.Store(int64(next.version))
		}
	}
	o.send, err = m.patch(number, known.version, body)
	return o, err
}

// failedOperation returns an operation that fails with err.
func failedOperation(err error) operation {
	return operation{send: func(context.Context) ([]patientResponse, error) { return nil, err }, parts: 1}
}

// patch returns a function that sends a patch over the client's protocol.
func (m *loadClient) patch(number string, version uint64, body []byte) (func(context.Context) ([]patientResponse, error), error) {
	p := m.load.settings.Protocol
	if p == HTTP || p == GRPC {
		return func(ctx context.Context) ([]patientResponse, error) {
			a, err := m.httpClient().send(ctx, call.Patch(number, strconv.FormatUint(version, 10), body))
			return []patientResponse{a}, err
		}, nil
	}
	o := &vertebrav1.Operation{Operation: &vertebrav1.Operation_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
		NhsNumber: number, Version: version, Json: body, RequestId: uuid.NewString()}}}
	return m.locatorWrite([]*vertebrav1.Operation{o})
}

// locatorWrite returns a function that sends changes to the locator.
func (m *loadClient) locatorWrite(changes []*vertebrav1.Operation) (func(context.Context) ([]patientResponse, error), error) {
	if m.load.settings.Protocol != Stream {
		if _, err := m.sessionFor(Unary); err != nil {
			return nil, err
		}
		return func(ctx context.Context) ([]patientResponse, error) {
			request := &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PatchPerson{PatchPerson: changes[0].GetPatchPerson()}}
			if put := changes[0].GetPutPerson(); put != nil {
				request.Write = &vertebrav1.WriteRequest_PutPerson{PutPerson: put}
			}
			response, err := m.unary.client.Write(ctx, request)
			return []patientResponse{{body: patientIn(response.GetHeld()), version: versionIn(response.GetHeld()), age: call.NoAge}}, err
		}, nil
	}
	_, err := m.sessionFor(Stream)
	return func(ctx context.Context) ([]patientResponse, error) { return m.stream.exchange(ctx, changes) }, err
}

// drawPut loads new patients. Their mark keeps them from replacing other records.
func (m *loadClient) drawPut(context.Context) (operation, error) {
	generator := m.load.people.generator.Marked()
	var changes []*vertebrav1.Operation
	for skipped := 0; len(changes) < m.batch(); {
		if p := generator.Person(m.load.nextLoaded()); p.Live { // a merge would change the surviving record
			put := &vertebrav1.PutPerson{Json: p.AppendLine(nil)}
			changes = append(changes, &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: put}})
		} else if skipped++; skipped == maxDraws {
			return operation{}, errNoSuitablePatient
		}
	}
	send, err := m.locatorWrite(changes)
	return operation{parts: len(changes), send: send, check: checkStatus}, err
}

// message returns an operation on the prescription service.
func (m *loadClient) message(method, path string, body []byte, right func(a patientResponse) bool, settled func(a patientResponse)) operation {
	return m.checkedRequest(call.Request{Method: method, Path: path, Body: body, Header: prescribing.Caller()}, right, settled)
}

// checkedRequest returns an HTTP operation. If set, right validates the response, and settled receives a valid one.
func (m *loadClient) checkedRequest(r call.Request, right func(a patientResponse) bool, settled func(a patientResponse)) operation {
	o := m.request(r)
	o.check = func(_ int, a patientResponse) verdict {
		if a.fault == "" && right != nil && !right(a) {
			return verdict{fault: faultOther}
		}
		return verdict{fault: a.fault}
	}
	if settled != nil {
		o.onResult = func(ok bool, responses []patientResponse) {
			if ok {
				settled(responses[0])
			}
		}
	}
	return o
}

// request returns an HTTP operation that checks only the status.
func (m *loadClient) request(r call.Request) operation {
	return operation{parts: 1, send: func(ctx context.Context) ([]patientResponse, error) {
		a, err := m.httpClient().send(ctx, r)
		return []patientResponse{a}, err
	}, check: checkStatus}
}

// tryEnqueue enqueues h, or drops it if the queue is full.
func tryEnqueue(to chan queuedPrescription, h queuedPrescription) {
	select {
	case to <- h:
	default:
	}
}

func (m *loadClient) drawOrder(ctx context.Context) (operation, error) {
	s := m.load.prescriptions
	p := s.series.At(int(s.made.Add(1) - 1))
	if m.load.changes { // otherwise there is no population, and the series has numbers of its own
		patient, err := m.ownedPatient(ctx, forPrescriptions)
		if err != nil {
			return operation{}, err
		}
		p.Number, p.Born = string(patient.Number), patient.BirthDate
	}
	order, err := p.Order(s.signer, time.Now())
	o := m.message(http.MethodPost, prescribing.MessagePath, order, nil, func(a patientResponse) {
		if a.fault == "" {
			tryEnqueue(s.ordered, queuedPrescription{Prescription: &p})
		}
	})
	check := o.check
	o.check = func(i int, a patientResponse) verdict {
		if a.code == codeDeceased && !m.load.changes {
			return verdict{} // a number of the series may be that of a deceased patient
		}
		return check(i, a)
	}
	return o, err
}

// codeDeceased is the expected error for an order for a deceased patient.
const codeDeceased = "PATIENT_DECEASED"

// drawRelease releases the oldest order. If there is none, it places an order instead.
func (m *loadClient) drawRelease(ctx context.Context) (operation, error) {
	s := m.load.prescriptions
	select {
	case p := <-s.ordered:
		o := m.message(http.MethodPost, prescribing.ReleasePath, p.Release(uuid.NewString(), p.Pharmacy), func(a patientResponse) bool { return countReleased(a.body) == 1 }, func(a patientResponse) {
			tryEnqueue(s.given, queuedPrescription{p.Prescription, gjson.GetBytes(a.body, "id").Str})
		})
		check := o.check
		o.check = func(i int, a patientResponse) verdict {
			if isSignatureRejected(a.body) {
				return verdict{fault: faultSignature}
			}
			return check(i, a)
		}
		return o, nil
	default:
		return m.substitute(ctx, opOrder, (*loadClient).drawOrder)
	}
}

// drawNominated releases the orders that wait for the pharmacy of the oldest one. If there is none, it places an order
// instead.
func (m *loadClient) drawNominated(ctx context.Context) (operation, error) {
	select {
	case p := <-m.load.prescriptions.ordered:
		o := m.message(http.MethodPost, prescribing.ReleasePath, prescribing.Collect(uuid.NewString(), p.Pharmacy), nil, nil)
		o.check = func(_ int, resp patientResponse) verdict {
			if isSignatureRejected(resp.body) {
				return verdict{fault: faultSignature}
			}
			// An empty release would flatter the latency. It means that an earlier one has taken this order too.
			return verdict{fault: resp.fault, gone: resp.fault == "" && countReleased(resp.body) == 0}
		}
		return o, nil
	default:
		return m.substitute(ctx, opOrder, (*loadClient).drawOrder)
	}
}

// errReleasesAwaitedOrders rejects a mix in which a pharmacy could release the order that a client releases by its ID.
var errReleasesAwaitedOrders = errors.New(opNominated + " cannot be mixed with " + opRelease + " or " + opNotify)

func (m *loadClient) drawNotify(ctx context.Context) (operation, error) {
	s := m.load.prescriptions
	select {
	case p := <-s.given:
		return m.message(http.MethodPost, prescribing.MessagePath, p.Notification(uuid.NewString(), p.release, p.Pharmacy, time.Now()), nil, nil), nil
	default:
		return m.substitute(ctx, opRelease, (*loadClient).drawRelease)
	}
}

func (m *loadClient) drawTrack(ctx context.Context) (operation, error) {
	s := m.load.prescriptions
	if m.load.settings.Profile != nil && m.rng.IntN(2) == 0 { // half of the queries are for older prescriptions
		patients := m.load.people.withRecords()
		place := m.rng.IntN(patients.count/prescriptionEvery+1)*prescriptionEvery + forPrescriptions
		if p, ok := patients.prescription(place); ok {
			return m.message(http.MethodGet, p.Tracker(), nil, func(a patientResponse) bool { return isTracked(a.body) }, nil), nil
		}
	}
	// Skip the most recent orders, which may still be in flight.
	settled := int(s.made.Load()) - 2*m.load.settings.Clients
	if settled <= 0 {
		return m.substitute(ctx, opOrder, (*loadClient).drawOrder)
	}
	p := s.series.At(m.rng.IntN(settled))
	return m.message(http.MethodGet, p.Tracker(), nil, nil, nil), nil
}

// substitute substitutes another operation, which is counted under its own name.
func (m *loadClient) substitute(ctx context.Context, name string, draw operationFunc) (operation, error) {
	m.countAs(name)
	return draw(m, ctx)
}

// Mailbox returns the mailbox of the event subscriber.
func Mailbox() call.Mailbox {
	return call.Mailbox{ID: "SPINEDAY", Password: "bench-password", Key: "bench-shared-key"}
}

func (m *loadClient) drawInbox(context.Context) (operation, error) {
	mailbox := m.load.mailbox()
	return operation{parts: 1, check: checkStatus, send: func(ctx context.Context) ([]patientResponse, error) {
		a, err := m.httpClient().listInbox(ctx, mailbox)
		return []patientResponse{a}, err
	}}, nil
}

// checkStatus accepts any response without an error status.
func checkStatus(_ int, a patientResponse) verdict { return verdict{fault: a.fault} }

// sessionFor returns the client's connection for a protocol, creating it on first use.
func (m *loadClient) sessionFor(p Protocol) (session, error) {
	if held, ok := m.sessions[p]; ok {
		return held, nil
	}
	if p == HTTP {
		return m.httpClient(), nil
	}
	made, err := newSession(m.target, p)
	if err != nil {
		return nil, err
	}
	m.sessions[p] = made
	switch s := made.(type) {
	case *unarySession:
		m.unary = s
	case *streamSession:
		m.stream = s
	}
	return made, nil
}

// Prepare implements drive.Client.
func (m *loadClient) Prepare(ctx context.Context) (err error) {
	at := m.rng.IntN(m.total)
	share := m.shares[slices.IndexFunc(m.shares, func(d weightedOperation) bool { return at < d.upTo })]
	m.counter = share.counter
	m.now, err = share.draw(m, ctx)
	if _, ok := errors.AsType[*lookupError](err); ok {
		m.now, err = failedOperation(err), nil
	}
	return err
}

// Send implements drive.Client.
func (m *loadClient) Send(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m.sent = time.Now()
	m.responses, err = m.now.send(ctx)
	return err
}

// Record implements drive.Client.
func (m *loadClient) Record(at time.Time, took time.Duration, err error) {
	for _, s := range m.sessions {
		if n := s.takeRetries(); n > 0 {
			m.counter.Retry(n)
		}
	}
	if err != nil {
		m.counter.Failure(at, faultOf(err), int64(m.now.parts))
		m.settled(false)
		return
	}
	wrong := 0
	for i, a := range m.responses {
		switch v := m.check(i, a); {
		case v.gone:
			return
		case v.fault != "":
			m.counter.Failure(at, strings.TrimSpace(v.fault+" "+a.code), 1)
			wrong++
		case v.tooMany:
			m.counter.CountTooManyMatches()
		}
	}
	if m.now.latency != nil {
		took = *m.now.latency
	}
	if wrong == 0 {
		m.counter.Success(at, took, int64(m.now.parts))
	} else {
		m.counter.PartialSuccess(at, int64(m.now.parts-wrong))
	}
	m.settled(wrong == 0)
}

// check runs the operation's check and records the staleness of a read.
func (m *loadClient) check(i int, a patientResponse) verdict {
	v := m.now.check(i, a)
	if v.fault != "" || i >= len(m.now.places) {
		return v
	}
	older := m.load.staleness(m.now.places[i], a.version, m.sent)
	tooOld := older > m.target.MaxAge
	if a.age != call.NoAge || older > 0 {
		m.counter.Age(max(a.age, older), tooOld)
	}
	if older > m.target.MaxAge {
		v.fault = faultStale
	}
	return v
}

func (m *loadClient) settled(right bool) {
	if m.now.onResult != nil {
		m.now.onResult(right, m.responses)
	}
}
