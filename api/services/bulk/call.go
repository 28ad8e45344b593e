package bulk

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// round is a round of invitations in a category, such as a screening programme.
type round struct {
	System string `json:"system,omitempty"`
	Code   string `json:"code"`
	Name   string `json:"name"`
	// Interval is years, months and days.
	Interval [3]int `json:"interval"`
}

// inviteConcurrency is the number of invitations written concurrently.
const inviteConcurrency = 128

var intervalForm = regexp.MustCompile(`^P(?:(\d{1,3})Y)?(?:(\d{1,4})M)?(?:(\d{1,4})W)?(?:(\d{1,5})D)?$`)

func parseRound(body *fhir.Value) (*round, error) {
	var r round
	var interval string
	for _, p := range body.Get("parameter").List() {
		switch name := p.Get("name").Str(); name {
		case "category":
			r.System, r.Code = strings.TrimSpace(p.Get("valueCoding").Get("system").Str()), strings.TrimSpace(p.Get("valueCoding").Get("code").Str())
		case "round":
			r.Name = strings.TrimSpace(p.Get("valueString").Str())
		case "interval":
			interval = strings.ToUpper(strings.TrimSpace(p.Get("valueString").Str()))
		default:
			return nil, unsupported("The parameter '%s' is not supported: a call takes category, round and interval", quoted(name))
		}
	}
	parts := intervalForm.FindStringSubmatch(interval)
	switch {
	case r.Code == "" || r.Name == "" || max(len(r.System), len(r.Code), len(r.Name)) > maxNameBytes:
		return nil, invalid("A call needs a category (valueCoding) and a round (valueString), of at most %d bytes", maxNameBytes)
	case parts == nil || interval == "P":
		return nil, invalid("The interval must be years, months, weeks or days in ISO 8601, such as P3Y")
	}
	var n [4]int
	for i := range n {
		n[i], _ = strconv.Atoi(parts[1+i]) // 0 if omitted
	}
	r.Interval = [3]int{n[0], n[1], 7*n[2] + n[3]}
	return &r, nil
}

// callGroup handles the kick-off request of $call.
func (s *server) callGroup(ctx context.Context, c call) error {
	body, raw, err := c.resource("Parameters")
	if err != nil {
		return err
	}
	o := order{Types: []string{"Communication"}}
	if o.Round, err = parseRound(body); err != nil {
		return err
	}
	g, err := groups.requested(ctx, s.env.Store, c)
	if err != nil {
		return err
	}
	o.Cohort = &g.cohort
	return s.begin(ctx, c, raw, o, g.ID)
}

// invitations returns the export source for the Communications that calls write.
func invitations() service.ExportSpec {
	return service.ExportSpec{Table: record.Communications, Types: []string{"Communication"},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			if len(rec.Body) == 0 {
				return nil, nil
			}
			return []service.Resource{{Type: "Communication", ID: fhir.StringField(rec.Body, "id"), Body: rec.Body}}, nil
		}}
}

// keyParts returns the Key.Rest prefix of the category's invitations, and the Key.Rest of this round's. An invitation's
// attributes name the application that created it.
func (r *round) keyParts() (category, own string) {
	of, name := sha256.Sum256([]byte(r.System+"|"+r.Code)), sha256.Sum256([]byte(r.Name))
	return string(of[:12]), string(of[:12]) + string(name[:12])
}

// prevents reports whether rec prevents a new invitation, because it is from the same round or within the interval.
func (r *round) prevents(rec record.Record, now time.Time) bool {
	category, own := r.keyParts()
	if !strings.HasPrefix(rec.Key.Rest, category) || len(rec.Body) == 0 {
		return false
	}
	sent, _ := time.Parse(time.RFC3339, fhir.StringField(rec.Body, "sent")) // this package has written it
	since := calendar.AddDays(calendar.AddMonths(now, -12*r.Interval[0]-r.Interval[1]), -r.Interval[2])
	return rec.Key.Rest == own || sent.After(since)
}

// visitToCall lists a patient already invited in this round, even if no longer a member. It queues other eligible
// members for invitation.
func (x *exporter) visitToCall(ctx context.Context, p *person) error {
	if !p.shown || !p.known {
		return nil
	}
	_, own := x.Round.keyParts()
	var called []byte
	barred := false
	err := p.scan(ctx, record.Communications, func(_ record.Reader, rec record.Record) error {
		barred = barred || x.Round.prevents(rec, x.Moment.Time)
		if rec.Key.Rest == own && string(rec.Attributes) == x.job.Application {
			called = rec.Body
		}
		return nil
	})
	switch {
	case err != nil:
	case called != nil:
		var line []byte
		if line, err = x.withContactDetails(people.WithSurvivingNumber(called, p.numbers), p.own); err == nil {
			x.files.add(outputList, "Communication", line)
		}
	case p.member && !barred:
		x.invitees = append(x.invitees, p.number)
	}
	return err
}

// invite writes and lists the queued invitations, once there are enough or the turn is ending.
func (x *exporter) invite(ctx context.Context, last bool) error {
	if len(x.invitees) == 0 || !last && len(x.invitees) < inviteConcurrency {
		return nil
	}
	lines, now := make([][]byte, len(x.invitees)), x.server.env.Now()
	err := service.Parallel(ctx, len(lines), inviteConcurrency, func(ctx context.Context, i int) error {
		write := func(tx *txn.Tx, declined bool, channel string) (err error) {
			lines[i], err = x.invitation(tx, x.invitees[i], declined, channel, now)
			return err
		}
		category := fhir.Coding{System: x.Round.System, Code: x.Round.Code}
		return x.server.config.Invite(ctx, x.server.env.Store, x.invitees[i], category, write)
	})
	var listed []record.Subject
	for i, line := range lines {
		if line != nil && err == nil {
			x.files.add(outputList, "Communication", line)
			listed = append(listed, record.Subject(x.invitees[i]))
		}
	}
	x.invitees = nil
	if err != nil {
		return err
	}
	return x.server.env.Server.AuditRead("CallGroup", x.job.caller(), listed)
}

// invitation invites a patient who is still eligible according to the current record. It returns the output line, or
// nil if the patient is not invited in this round.
func (x *exporter) invitation(tx *txn.Tx, n fhir.Number, declined bool, channel string,
	now time.Time) (line []byte, err error) {
	own, found, err := tx.Get(people.Key(n))
	if !found {
		return nil, err
	}
	standing, err := people.AccessStatusOf(own)
	if err != nil || !x.mayShow(standing) {
		return nil, err
	}
	category, rest := x.Round.keyParts()
	barred := false
	for rec, err := range tx.Untracked().ScanFrom(own.Key.Subject, record.Communications, category) {
		switch {
		case err != nil:
			return nil, err
		case rec.Key.Rest == rest && string(rec.Attributes) == x.job.Application: // written by an interrupted turn
			return x.withContactDetails(rec.Body, own)
		}
		barred = barred || x.Round.prevents(rec, now)
	}
	if barred || declined || people.DeathOf(own.Body).Dead {
		return nil, nil
	}
	coding := fhir.Object("code", x.Round.Code)
	if x.Round.System != "" {
		coding.SetFirst("system", fhir.NewString(x.Round.System))
	}
	var medium *fhir.Value
	if channel != "" {
		medium = fhir.Array(fhir.Object("text", channel))
	}
	body := fhir.Object("resourceType", "Communication", "id", fmt.Sprintf("%x", sha256.Sum256([]byte(x.job.ID+string(n)+instant(now))))[:32],
		"identifier", fhir.Array(fhir.Object("system", "urn:vertebra:round", "value", x.Round.Name)), "status", "completed", "medium", medium,
		"category", fhir.Array(fhir.Object("coding", fhir.Array(coding))), "subject", fhir.Object("reference", "Patient/"+string(n)), "sent", instant(now)).JSON()
	key := record.Key{Subject: own.Key.Subject, Table: record.Communications, Rest: category}
	tx.Put(record.Write{Key: key}) // Guard: concurrent invitations in a category conflict.
	key.Rest = rest
	tx.BlindWrite(record.Write{Key: key, Version: 1, Attributes: []byte(x.job.Application), Body: body})
	return x.withContactDetails(body, own)
}

// withContactDetails adds to an invitation the contact details that the caller may see.
func (x *exporter) withContactDetails(invitation []byte, own record.Record) ([]byte, error) {
	source := x.server.sources[slices.IndexFunc(x.server.sources, func(s service.ExportSpec) bool { return s.Table == record.Demographics })]
	shown, err := source.Resources(nil, own)
	if err != nil {
		return nil, err
	}
	patient := []byte(`{"resourceType":"Patient","id":"patient"`)
	for _, part := range [...][2]string{
		{"identifier", "identifier"}, {"name", `name.#(use=="usual")#`}, {"address", `address.#(use=="home")#`}, {"telecom", "telecom"},
		{"extension", `extension.#(url%"*ContactPreference")#`},
	} {
		if v := gjson.GetBytes(shown[0].Body, part[1]); len(v.Array()) > 0 {
			patient = fmt.Appendf(patient, ",%q:%s", part[0], v.Raw)
		}
	}
	return fmt.Appendf(nil, `%s,"recipient":[{"reference":"#patient"}],"contained":[%s}]}`, invitation[:len(invitation)-1], patient), nil
}
