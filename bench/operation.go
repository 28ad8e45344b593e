package bench

import (
	"context"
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
)

// operation is a request that is ready to send.
type operation struct {
	// asked is set for reads and searches.
	asked question
	// send sends the request and returns one response per part.
	send func(ctx context.Context) ([]answer, error)
	// judge checks the response for part i.
	judge func(i int, a answer) verdict
	// If set, settled is called with the outcome. right means that all parts were correct.
	settled func(right bool, answers []answer)
	// parts is the batch size. places holds the indexes of the patients read, for the staleness check.
	parts  int
	places []int
}

// drawing generates an operation for a client.
type drawing = func(*member, context.Context) (operation, error)

// operations returns the generators of all operations by name.
func operations() map[string]drawing {
	all := map[string]drawing{
		opRead: (*member).drawRead, opEverything: (*member).drawEverything, opUpdate: (*member).drawUpdate, opPut: (*member).drawPut,
		opOrder: (*member).drawOrder, opRelease: (*member).drawRelease, opNotify: (*member).drawNotify, opTrack: (*member).drawTrack,
		opInbox: (*member).drawInbox,
	}
	maps.Copy(all, careOperations())
	for _, w := range slices.Concat(workloads(), RecordWorkloads()) {
		if w.trace != nil || w.record != 0 && w.record != askAll {
			all[w.Name] = w.draw
		}
	}
	return all
}

// draw generates a request of the workload.
func (w Workload) draw(m *member, ctx context.Context) (operation, error) {
	switch {
	case w.trace != nil:
		for range maxDraws {
			place, p, err := m.anyone()
			if err != nil {
				return operation{}, err
			}
			if m.crowd.changes && place%changedOf == 0 {
				continue
			}
			if query, ok := w.trace(p, m.dice); ok {
				return asking(m.httpClient(), question{numbers: []string{string(p.Number)}, query: query}), nil
			}
		}
		return operation{}, errNobody
	case w.record != 0:
		q, err := m.crowd.people.drawRecord(w.record, m.dice)
		if err != nil {
			return operation{}, err
		}
		over := HTTP
		if w.record == askAll {
			over = Unary
		}
		s, err := m.sessionFor(over)
		return asking(s, q), err
	}
	return m.drawRead(ctx)
}

// asking returns an operation that sends q over s.
func asking(s session, q question) operation {
	return operation{asked: q, parts: len(q.numbers), send: func(ctx context.Context) ([]answer, error) { return s.ask(ctx, q) },
		judge: func(i int, a answer) verdict { return q.judge(i, a) }}
}

func (m *member) drawRead(context.Context) (operation, error) {
	q, places := question{}, []int(nil)
	for range m.batch() {
		place, p, err := m.anyone()
		if err != nil {
			return operation{}, err
		}
		q.numbers, places = append(q.numbers, string(p.Number)), append(places, place)
	}
	s, err := m.sessionFor(m.crowd.settings.Protocol)
	o := asking(s, q)
	o.places = places
	return o, err
}

// batch returns the number of operations per request.
func (m *member) batch() int {
	if m.crowd.settings.Protocol != Stream {
		return 1
	}
	return max(m.crowd.settings.Batch, 1)
}

// drawEverything always uses the locator, because no single FHIR request returns all of a patient's records.
func (m *member) drawEverything(context.Context) (operation, error) {
	over := Unary
	if m.crowd.settings.Protocol == Stream {
		over = Stream
	}
	place, p, err := m.anyone()
	if err != nil {
		return operation{}, err
	}
	s, err := m.sessionFor(over)
	o := asking(s, question{numbers: []string{string(p.Number)}, record: &recordQuestion{kind: askAll, number: string(p.Number)}})
	o.judge = func(_ int, a answer) verdict {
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
func (m *member) drawUpdate(ctx context.Context) (operation, error) {
	place, p, err := m.crowd.people.draw(func() int { return m.mine(m.place()) })
	if err != nil {
		return operation{}, err
	}
	number := string(p.Number)
	known, ok := m.versions[place]
	if !ok {
		if known, err = m.lookUp(ctx, number); err != nil {
			return failing(err), nil
		}
	}
	next := ownKnowledge{known.version + 1, "male"}
	if known.gender == "male" {
		next.gender = "female"
	}
	body := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, next.gender)
	o := operation{parts: 1, judge: func(_ int, a answer) verdict {
		if a.fault == "" && a.version != 0 && a.version != next.version {
			return verdict{fault: faultOther}
		}
		return verdict{fault: a.fault}
	}}
	o.settled = func(right bool, _ []answer) {
		delete(m.versions, place) // a failed update may have been applied
		if right {
			m.versions[place] = next
			a := &m.crowd.acknowledged[place]
			a.at.Store(time.Now().UnixNano())
			a.version.Store(int64(next.version))
		}
	}
	o.send, err = m.patch(number, known.version, body)
	return o, err
}

// failing returns an operation that fails with err.
func failing(err error) operation {
	return operation{send: func(context.Context) ([]answer, error) { return nil, err }, parts: 1}
}

// lookUp reads a patient's version and gender linearizably.
func (m *member) lookUp(ctx context.Context, number string) (ownKnowledge, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	linearizable := newHTTPSession(m.target)
	linearizable.target.MaxAge = 0
	defer linearizable.close()
	answers, err := linearizable.ask(ctx, question{numbers: []string{number}})
	if err != nil {
		return ownKnowledge{}, err
	}
	if fault := answers[0].fault; fault != "" {
		return ownKnowledge{}, fmt.Errorf("bench: %s", fault)
	}
	return ownKnowledge{answers[0].version, gjson.GetBytes(answers[0].body, "gender").Str}, nil
}

// patch returns a function that sends a patch over the client's protocol.
func (m *member) patch(number string, version uint64, body []byte) (func(context.Context) ([]answer, error), error) {
	p := m.crowd.settings.Protocol
	if p == HTTP || p == GRPC {
		return func(ctx context.Context) ([]answer, error) {
			a, err := m.httpClient().send(ctx, call.Patch(number, strconv.FormatUint(version, 10), body))
			return []answer{a}, err
		}, nil
	}
	o := &vertebrav1.Operation{Operation: &vertebrav1.Operation_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
		NhsNumber: number, Version: version, Json: body, RequestId: uuid.NewString()}}}
	return m.writing([]*vertebrav1.Operation{o})
}

// writing returns a function that sends changes to the locator.
func (m *member) writing(changes []*vertebrav1.Operation) (func(context.Context) ([]answer, error), error) {
	if m.crowd.settings.Protocol != Stream {
		if _, err := m.sessionFor(Unary); err != nil {
			return nil, err
		}
		return func(ctx context.Context) ([]answer, error) {
			request := &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PatchPerson{PatchPerson: changes[0].GetPatchPerson()}}
			if put := changes[0].GetPutPerson(); put != nil {
				request.Write = &vertebrav1.WriteRequest_PutPerson{PutPerson: put}
			}
			response, err := m.unary.client.Write(m.unary.target.calling(ctx), request)
			return []answer{{body: patientIn(response.GetHeld()), version: versionIn(response.GetHeld()), age: call.NoAge}}, err
		}, nil
	}
	_, err := m.sessionFor(Stream)
	return func(ctx context.Context) ([]answer, error) { return m.stream.exchange(ctx, changes) }, err
}

// drawPut loads people that the node does not hold yet.
func (m *member) drawPut(context.Context) (operation, error) {
	count := m.batch()
	changes := make([]*vertebrav1.Operation, count)
	for i := range changes {
		place := m.crowd.nextLoaded()
		changes[i] = &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{
			Json: m.crowd.people.generator.Person(place).AppendLine(nil)}}}
	}
	send, err := m.writing(changes)
	return operation{parts: count, send: send, judge: func(_ int, a answer) verdict { return verdict{fault: a.fault} }}, err
}

// message returns an operation on the prescription service.
func (m *member) message(method, path string, body []byte, right func(a answer) bool, settled func(a answer)) operation {
	return m.judged(call.Request{Method: method, Path: path, Body: body, Header: prescribing.Caller()}, right, settled)
}

// judged returns an HTTP operation. If set, right validates the response, and settled receives a valid one.
func (m *member) judged(r call.Request, right func(a answer) bool, settled func(a answer)) operation {
	o := m.request(r)
	o.judge = func(_ int, a answer) verdict {
		if a.fault == "" && right != nil && !right(a) {
			return verdict{fault: faultOther}
		}
		return verdict{fault: a.fault}
	}
	if settled != nil {
		o.settled = func(ok bool, answers []answer) {
			if ok {
				settled(answers[0])
			}
		}
	}
	return o
}

// request returns an HTTP operation that checks only the status.
func (m *member) request(r call.Request) operation {
	return operation{parts: 1, send: func(ctx context.Context) ([]answer, error) {
		a, err := m.httpClient().send(ctx, r)
		return []answer{a}, err
	}, judge: func(_ int, a answer) verdict { return verdict{fault: a.fault} }}
}

// hand enqueues h, or drops it if the queue is full.
func hand(to chan handled, h handled) {
	select {
	case to <- h:
	default:
	}
}

func (m *member) drawOrder(context.Context) (operation, error) {
	s := m.crowd.street
	place := int(s.made.Add(1) - 1)
	order, err := s.series.At(place).Order(s.signer, time.Now())
	o := m.message(http.MethodPost, prescribing.MessagePath, order, nil, func(a answer) {
		if a.fault == "" {
			hand(s.ordered, handled{place: place})
		}
	})
	judge := o.judge
	o.judge = func(i int, a answer) verdict {
		if a.code == codeDeceased {
			return verdict{} // some loaded patients are deceased
		}
		return judge(i, a)
	}
	return o, err
}

// codeDeceased is the expected error for an order for a deceased patient.
const codeDeceased = "PATIENT_DECEASED"

// drawRelease releases the oldest order. If there is none, it places an order instead.
func (m *member) drawRelease(ctx context.Context) (operation, error) {
	s := m.crowd.street
	select {
	case h := <-s.ordered:
		p := s.series.At(h.place)
		return m.message(http.MethodPost, prescribing.ReleasePath, p.Release(uuid.NewString(), p.Pharmacy), func(a answer) bool { return givenIn(a.body) == 1 }, func(a answer) {
			hand(s.given, handled{h.place, gjson.GetBytes(a.body, "id").Str})
		}), nil
	default:
		return m.instead(ctx, opOrder, (*member).drawOrder)
	}
}

func (m *member) drawNotify(ctx context.Context) (operation, error) {
	s := m.crowd.street
	select {
	case h := <-s.given:
		p := s.series.At(h.place)
		return m.message(http.MethodPost, prescribing.MessagePath, p.Notification(uuid.NewString(), h.release, p.Pharmacy, time.Now()), nil, nil), nil
	default:
		return m.instead(ctx, opRelease, (*member).drawRelease)
	}
}

func (m *member) drawTrack(ctx context.Context) (operation, error) {
	s := m.crowd.street
	// Skip the most recent orders, which may still be in flight.
	settled := int(s.made.Load()) - 2*m.crowd.settings.Clients
	if settled <= 0 {
		return m.instead(ctx, opOrder, (*member).drawOrder)
	}
	p := s.series.At(m.dice.IntN(settled))
	return m.message(http.MethodGet, p.Tracker(), nil, nil, nil), nil
}

// instead substitutes another operation, which is counted under its own name.
func (m *member) instead(ctx context.Context, name string, draw drawing) (operation, error) {
	m.countAs(name)
	return draw(m, ctx)
}

// Mailbox returns the mailbox of the event subscriber.
func Mailbox() call.Mailbox {
	return call.Mailbox{ID: "SPINEDAY", Password: "bench-password", Key: "bench-shared-key"}
}

func (m *member) drawInbox(context.Context) (operation, error) {
	return m.request(call.Request{Method: http.MethodGet, Path: "/messageexchange/" + Mailbox().ID + "/inbox?max_results=10", Header: Mailbox().Owner()}), nil
}

// sessionFor returns the client's connection for a protocol, creating it on first use.
func (m *member) sessionFor(p Protocol) (session, error) {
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

// Draw implements drive.Client.
func (m *member) Draw(ctx context.Context) (err error) {
	at := m.dice.IntN(m.total)
	share := m.shares[slices.IndexFunc(m.shares, func(d drawn) bool { return at < d.upTo })]
	m.counter = share.counter
	m.now, err = share.draw(m, ctx)
	return err
}

// Send implements drive.Client.
func (m *member) Send(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	m.sent = time.Now()
	m.answers, err = m.now.send(ctx)
	return err
}

// Settle implements drive.Client.
func (m *member) Settle(at time.Time, took time.Duration, err error) {
	if err != nil {
		m.counter.Wrong(at, faultOf(err), int64(m.now.parts))
		m.settled(false)
		return
	}
	wrong := 0
	for i, a := range m.answers {
		switch v := m.judge(i, a); {
		case v.gone:
			return
		case v.fault != "":
			m.counter.Wrong(at, strings.TrimSpace(v.fault+" "+a.code), 1)
			wrong++
		case v.tooMany:
			m.counter.TooMany()
		}
	}
	if wrong == 0 {
		m.counter.Right(at, took, int64(m.now.parts))
	} else {
		m.counter.Beside(at, int64(m.now.parts-wrong))
	}
	m.settled(wrong == 0)
}

// judge runs the operation's check and records the staleness of a read.
func (m *member) judge(i int, a answer) verdict {
	v := m.now.judge(i, a)
	if v.fault != "" || i >= len(m.now.places) {
		return v
	}
	older := m.crowd.staleness(m.now.places[i], a.version, m.sent)
	if tooOld := older > m.target.MaxAge; a.age != call.NoAge || older > 0 {
		m.counter.Age(max(a.age, older), tooOld)
	}
	if older > m.target.MaxAge {
		v.fault = faultStale
	}
	return v
}

func (m *member) settled(right bool) {
	if m.now.settled != nil {
		m.now.settled(right, m.answers)
	}
}
