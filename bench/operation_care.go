package bench

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/workloads"
)

// The operations of vaccinations, deaths, data quality, referrals and bookings.
const (
	opVaccinations       = "vaccination-search"
	opVaccinate          = "vaccination-record"
	opReadVaccination    = "vaccination-read"
	opCorrectVaccination = "vaccination-correct"
	opDeleteVaccination  = "vaccination-delete"
	opRegisterDeath      = "death-register"
	opCancelDeath        = "death-cancel"
	opIssues             = "quality-read"
	opConfirm            = "quality-confirm"
	opPracticeIssues     = "quality-list"
	opRefer              = "referral-send"
	opRevoke             = "referral-revoke"
	opReferrals          = "referral-search"
	opEncounters         = "encounter-search"
	opSlots              = "slot-search"
	opBook               = "booking-make"
	opCancelBooking      = "booking-cancel"
)

// careOperations returns the generators of the care operations by name. A client has at most one open vaccination,
// death, referral and booking. An operation that does not fit that state is replaced by, and counted as, one that does.
func careOperations() map[string]operationFunc {
	return map[string]operationFunc{
		opVaccinations: (*loadClient).drawVaccinations, opVaccinate: (*loadClient).drawVaccinate, opReadVaccination: (*loadClient).drawReadVaccination,
		opCorrectVaccination: (*loadClient).drawCorrectVaccination, opDeleteVaccination: (*loadClient).drawDeleteVaccination,
		opRegisterDeath: (*loadClient).drawDeath, opCancelDeath: (*loadClient).drawDeath,
		opIssues: (*loadClient).drawIssues, opConfirm: (*loadClient).drawConfirm, opPracticeIssues: (*loadClient).drawPracticeIssues,
		opRefer: (*loadClient).drawReferral, opRevoke: (*loadClient).drawReferral, opReferrals: searchAtService("ServiceRequest"), opEncounters: searchAtService("Encounter"),
		opSlots: (*loadClient).drawSlots, opBook: (*loadClient).drawBooking, opCancelBooking: (*loadClient).drawBooking,
	}
}

// openResources holds a client's open resources. An empty id means that none is open.
type openResources struct {
	vaccination   care.Vaccination
	vaccinationID string
	corrected     bool

	death *care.Death

	referral   care.Referral
	referralID string

	// slots are booked round-robin, because a cancelled slot may take a second to become free.
	slots     []care.Slot
	bookings  int
	bookingID string
	// pointer is the last that the client has created, and inventoryQuery continues its inventory.
	pointer        ownPointer
	inventoryQuery string
}

// slotsEach is how many slots a client offers.
const slotsEach = 20

// services returns the sender and recipient of referrals. They are unique to the run, to avoid conflicts with referrals
// that earlier runs left open.
func (c *LoadGenerator) services() (from, to care.Service) {
	name := fmt.Sprintf("B%08X", uint32(c.settings.Nonce))
	mailbox := name
	if p := c.settings.Profile; p != nil {
		mailbox = p.Mailbox().ID
	}
	return care.Service{Number: name + "-1", Mailbox: mailbox}, care.Service{Number: name + "-2", Mailbox: mailbox}
}

// OpenServices registers the services that the mix needs for referrals and bookings. Without a profile, it
// also creates their mailbox through the admin port.
func (c *LoadGenerator) OpenServices(ctx context.Context, t Target) error {
	if !c.settings.Mix.has(opRefer, opRevoke, opReferrals, opEncounters, opSlots, opBook, opCancelBooking) {
		return nil
	}
	from, to := c.services()
	if c.settings.Profile == nil {
		admin := newHTTPSession(Target{HTTP: t.Admin})
		defer admin.close()
		mailbox := workloads.CreateMailbox(call.Mailbox{ID: to.Mailbox, Password: uuid.NewString(), Key: uuid.NewString()})
		mailbox.Header.Set("Content-Type", "application/json")
		if _, err := admin.do(ctx, mailbox); err != nil {
			return fmt.Errorf("bench: cannot create a mailbox through --admin: %w", err)
		}
	}
	session := newHTTPSession(t)
	defer session.close()
	for _, r := range append(from.Register(), to.Register()...) {
		if _, err := session.do(ctx, r); err != nil {
			return fmt.Errorf("bench: registering a service: %w", err)
		}
	}
	return nil
}

// expecting returns an operation whose response must have the value want at a JSON path. If set, then receives a valid
// response.
func (m *loadClient) expecting(r call.Request, at, want string, then func(patientResponse)) operation {
	return m.checkedRequest(r, func(a patientResponse) bool { return gjson.GetBytes(a.body, at).String() == want }, then)
}

// onSend makes o call sent when it is sent, regardless of the outcome. An operation generated at the end of a phase is
// never sent.
func (o operation) onSend(sent func()) operation {
	send := o.send
	o.send = func(ctx context.Context) ([]patientResponse, error) {
		sent()
		return send(ctx)
	}
	return o
}

// countAs records the current operation under name.
func (m *loadClient) countAs(name string) {
	m.counter = m.load.recorder.Counter(name, kindOf(name), m.target.DataCentre)
}

func (m *loadClient) drawVaccinations(context.Context) (operation, error) {
	_, p, err := m.patientWithRecords()
	return m.checkedRequest(care.Vaccinations(string(p.Number)), func(a patientResponse) bool { return gjson.GetBytes(a.body, "total").Int() >= care.VaccinationsEach }, nil), err
}

func (m *loadClient) drawVaccinate(ctx context.Context) (operation, error) {
	p, err := m.ownedPatient(ctx, forVaccinations)
	v := care.Vaccination{Number: string(p.Number), Born: p.BirthDate, Identifier: uuid.NewString(), Nth: m.rng.IntN(care.VaccinationsEach)}
	return m.checkedRequest(v.Record(), func(a patientResponse) bool { return a.location != "" }, func(a patientResponse) {
		m.open.vaccination, m.open.vaccinationID, m.open.corrected = v, path.Base(a.location), false
	}), err
}

func (m *loadClient) drawReadVaccination(ctx context.Context) (operation, error) {
	if m.open.vaccinationID == "" {
		return m.substitute(ctx, opVaccinate, (*loadClient).drawVaccinate)
	}
	return m.expecting(care.ReadVaccination(m.open.vaccinationID), "identifier.0.value", m.open.vaccination.Identifier, nil), nil
}

func (m *loadClient) drawCorrectVaccination(ctx context.Context) (operation, error) {
	if m.open.vaccinationID == "" || m.open.corrected {
		return m.substitute(ctx, opVaccinate, (*loadClient).drawVaccinate)
	}
	m.open.corrected = true
	return m.checkedRequest(m.open.vaccination.Correct(m.open.vaccinationID), func(a patientResponse) bool { return a.version == 2 }, nil), nil
}

func (m *loadClient) drawDeleteVaccination(ctx context.Context) (operation, error) {
	id := m.open.vaccinationID
	if id == "" {
		return m.substitute(ctx, opVaccinate, (*loadClient).drawVaccinate)
	}
	m.open.vaccinationID = ""
	return m.request(care.DeleteVaccination(id)), nil
}

// drawDeath registers the death of one of this client's patients, or cancels the previous registration.
func (m *loadClient) drawDeath(ctx context.Context) (operation, error) {
	clear(m.versions) // a cached version becomes outdated
	if last := m.open.death; last != nil {
		m.countAs(opCancelDeath)
		return m.expecting(last.Cancel(), "status", "cancelled", nil).onSend(func() { m.open.death = nil }), nil
	}
	m.countAs(opRegisterDeath)
	p, err := m.ownedPatient(ctx, forUpdates)
	if err != nil {
		return operation{}, err
	}
	now := time.Now()
	m.open.death = &care.Death{Registration: m.load.settings.Nonce%1e17 + m.load.registered.Add(1), Number: string(p.Number),
		Family: p.Family, Given: p.Given[0], BirthDate: p.BirthDate, Died: now.AddDate(0, 0, -1).Format(time.DateOnly), Registered: now}
	return m.checkedRequest(m.open.death.Register(), func(a patientResponse) bool {
		// An earlier run may have left its last registrations uncancelled.
		return gjson.GetBytes(a.body, "status").Str == "matched" || gjson.GetBytes(a.body, "reason").Str == "already-registered"
	}, nil), nil
}

const qualityPath = "/data-quality/v1"

func (m *loadClient) drawIssues(context.Context) (operation, error) {
	_, p, err := m.randomPatient()
	return m.expecting(call.New(http.MethodGet, qualityPath+"/Patient/"+string(p.Number)), "nhsNumber", string(p.Number), nil), err
}

func (m *loadClient) drawConfirm(ctx context.Context) (operation, error) {
	p, err := m.ownedPatient(ctx, forReferrals)
	return m.request(call.New(http.MethodPost, qualityPath+"/Patient/"+string(p.Number)+"/confirmation")), err
}

// drawPracticeIssues requests the first page of a practice's issues, as one of its clinicians.
func (m *loadClient) drawPracticeIssues(context.Context) (operation, error) {
	for range maxDraws {
		_, p, err := m.randomPatient()
		if practice := gjson.GetBytes(p.Resource, "generalPractitioner.0.identifier.value").Str; practice != "" || err != nil {
			r := call.New(http.MethodGet, qualityPath+"/issues?limit=50&practice="+practice)
			r.Header.Set("Nhsd-End-User-Organisation-Ods", practice)
			return m.expecting(r, "practice", practice, nil), err
		}
	}
	return operation{}, errNoSuitablePatient
}

// drawReferral sends a referral, or revokes the last one.
func (m *loadClient) drawReferral(ctx context.Context) (operation, error) {
	if id := m.open.referralID; id != "" {
		m.countAs(opRevoke)
		return m.expecting(m.open.referral.Revoke(id), "entry.1.resource.status", "revoked", nil).onSend(func() { m.open.referralID = "" }), nil
	}
	m.countAs(opRefer)
	p, err := m.ownedPatient(ctx, forReferrals)
	from, to := m.load.services()
	m.open.referral = care.Referral{Number: string(p.Number), From: from, To: to}
	return m.expecting(m.open.referral.Send(), "entry.1.resource.status", "active", func(a patientResponse) {
		m.open.referralID = gjson.GetBytes(a.body, care.FocusID).Str
	}), err
}

// searchAtService searches for the resources of the client's most recently referred patient.
func searchAtService(resourceType string) operationFunc {
	return func(m *loadClient, ctx context.Context) (operation, error) {
		if m.open.referralID == "" {
			return m.drawReferral(ctx)
		}
		return m.expecting(m.open.referral.To.SearchPatient(m.open.referral.Number, resourceType), "entry.0.resource.resourceType", resourceType, nil), nil
	}
}

// offer creates the client's slots on first use, with a start time unique to the client. It is not timed.
func (m *loadClient) offer(ctx context.Context) error {
	if m.open.slots != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, to := m.load.services()
	slot := care.Slot{Service: to, Start: time.Now().Truncate(time.Hour).AddDate(0, 0, 7).Add(time.Duration(m.number) * time.Minute)}
	a, err := m.httpClient().send(ctx, slot.Offer(slotsEach))
	for _, id := range gjson.GetBytes(a.body, "entry.#.resource.id").Array() {
		slot.ID = id.Str
		m.open.slots = append(m.open.slots, slot)
	}
	if err == nil && m.open.slots == nil {
		err = fmt.Errorf("bench: %s", a.fault)
	}
	return err
}

func (m *loadClient) drawSlots(ctx context.Context) (operation, error) {
	if err := m.offer(ctx); err != nil {
		return failedOperation(err), nil
	}
	return m.checkedRequest(m.open.slots[0].Search("free,busy"), func(a patientResponse) bool { return gjson.GetBytes(a.body, "total").Int() >= slotsEach }, nil), nil
}

// drawBooking books the client's next slot, or cancels the last booking.
func (m *loadClient) drawBooking(ctx context.Context) (operation, error) {
	if err := m.offer(ctx); err != nil {
		return failedOperation(err), nil
	}
	if id := m.open.bookingID; id != "" {
		m.countAs(opCancelBooking)
		return m.expecting(m.open.slots[0].Cancel(id), "status", "cancelled", nil).onSend(func() { m.open.bookingID = "" }), nil
	}
	m.countAs(opBook)
	p, err := m.ownedPatient(ctx, forReferrals)
	m.open.bookings++
	return m.expecting(m.open.slots[m.open.bookings%len(m.open.slots)].Book(string(p.Number)), "status", "booked", func(a patientResponse) {
		m.open.bookingID = gjson.GetBytes(a.body, "id").Str
	}), err
}
