package proxies

import (
	"bytes"
	"crypto/sha256"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The statuses of a role.
const (
	proposed       = "proposed"
	active         = "active"
	rejected       = "rejected"
	inactive       = "inactive"
	enteredInError = "entered-in-error"
)

const (
	// A role with the basis parental ends when the patient reaches parentalAge.
	parental    = "parental-responsibility"
	parentalAge = 16
	// maxRoles limits a patient's roles, including those that requests have proposed.
	maxRoles = 100
	// Any patient can request a role with any other, and ended roles are kept. Requests therefore stop when the patient
	// has requestLimit roles, or pairRequestLimit with the same proxy, which leaves the other places to grantors.
	requestLimit     = 50
	pairRequestLimit = 5
)

// role is a stored Consent.
type role struct {
	key     record.Key
	consent *fhir.Value
	// url is stored in the record's attributes, because signals are also emitted where the base URL is not known.
	url string
}

var roleTable = txn.Table[role]{
	ID: record.ProxyRoles, KeepHistory: true,
	Encode: func(r role, w *record.Write) error {
		document := index.Document(nil).With(fieldProxy, string(r.proxy())).With(fieldPatient, string(r.key.Subject))
		for _, p := range profile().Postings(document) {
			w.Postings = append(w.Postings, record.Posting(p))
		}
		w.Body, w.Attributes, w.Document = r.consent.JSON(), []byte(r.url), document
		return nil
	},
	Decode: func(rec record.Record) (role, error) {
		consent, err := fhir.ParseJSON(bytes.Clone(rec.Body))
		if err != nil {
			return role{}, txn.ErrCorrupt
		}
		return role{rec.Key, consent, string(rec.Attributes)}, nil
	},
}

// guardKey returns the key of the record that every new role updates, so that concurrent inserts conflict.
func guardKey(patient record.Subject) record.Key { return roleTable.Key(patient, "") }

// isRole reports whether a key of the table is that of a role.
func isRole(key record.Key) bool { return fhir.IsUUID(key.Rest) }

// aliasKind is the kind of the aliases that lead from a role's ID to its patient.
const aliasKind = "proxy-role"

func aliasOf(id string) alias.Name { return alias.Name{Kind: aliasKind, ID: strings.ToLower(id)} }

// rolesUnder returns the roles that are stored under one NHS number.
func rolesUnder(r record.Reader, patient record.Subject) (roles []role, err error) {
	for rec, err := range r.Scan(patient, roleTable.ID) {
		if err != nil {
			return nil, err
		}
		if isRole(rec.Key) {
			one, err := roleTable.Value(rec)
			if err != nil {
				return nil, err
			}
			roles = append(roles, one)
		}
	}
	return roles, nil
}

func (r role) id() string     { return r.key.Rest }
func (r role) status() string { return r.consent.Get("status").Str() }
func (r role) open() bool     { return r.status() == active || r.status() == proposed }
func (r role) basis() string  { return codeOf(r.consent.Get("policyRule")) }

func (r role) period() *fhir.Value { return r.consent.Get("provision").Get("period") }

func (r role) proxy() fhir.Number {
	return fhir.Number(r.consent.Get("performer").At(0).Get("identifier").Get("value").Str())
}

// inForce reports whether the role lets the proxy act for the patient.
func (r role) inForce(patient, proxy person, now time.Time) bool {
	start, hasStart := fhir.ParseDateTime(r.period().Get("start").Str())
	_, hasBirth := fhir.ParseDate(patient.birth)
	return r.status() == active && proxy.has(r.proxy()) && proxy.exists() && !proxy.dead &&
		patient.visible() && !patient.dead &&
		!(hasStart && start.IsFuture(now)) && now.Before(r.end(patient.birth)) && (hasBirth || r.basis() != parental)
}

// never is later than any FHIR date.
var never = time.Date(10001, 1, 1, 0, 0, 0, 0, time.UTC)

// end returns the first instant at which the role has lapsed for a patient with the given birth date, or never. A
// period includes the whole of its last day, month or year. A partial birth date counts from its first day.
func (r role) end(birth string) time.Time {
	end := never
	if last, ok := fhir.ParseDateTime(r.period().Get("end").Str()); ok {
		switch end = last.Time; last.Precision {
		case fhir.ToYear:
			end = britishMidnight(end.AddDate(1, 0, 0))
		case fhir.ToMonth:
			end = britishMidnight(end.AddDate(0, 1, 0))
		case fhir.ToDay:
			end = britishMidnight(end.AddDate(0, 0, 1))
		}
	}
	if born, ok := fhir.ParseDate(birth); ok && r.basis() == parental {
		if birthday := britishMidnight(born.Time.AddDate(parentalAge, 0, 0)); birthday.Before(end) {
			return birthday
		}
	}
	return end
}

// britishMidnight returns the instant at which a day begins in Britain, given its beginning in UTC.
func britishMidnight(day time.Time) time.Time { return day.Add(day.Sub(fhir.BritishTime(day))) }

// put stores the role. If it is open, it will be reviewed at the given time.
func (r role) put(tx *txn.Tx, review time.Time) {
	if r.open() && review.Before(never) {
		roleTable.Put(tx, r.key, r, record.Due(review))
	} else {
		roleTable.Put(tx, r.key, r)
	}
}

// save stores a new or changed role of the patient, and emits its signal.
func (r role) save(tx *txn.Tx, patient person, now time.Time) error {
	version, stamp := strconv.FormatUint(tx.Version(r.key)+1, 10), string(fhir.AppendTimestamp(nil, now))
	r.consent.Set("id", fhir.NewString(r.id()))
	meta := objectIn(r.consent, "meta")
	meta.Set("versionId", fhir.NewString(version))
	meta.Set("lastUpdated", fhir.NewString(stamp))
	r.put(tx, r.end(patient.birth))

	kind := "vrs-proxy-role-changed-1"
	if version == "1" {
		kind = "vrs-proxy-role-created-1"
	}
	seed := sha256.Sum256([]byte(r.id() + "/" + version + "/" + stamp))
	id, err := service.NewUUID(bytes.NewReader(seed[:]))
	signal := fhir.Object("specversion", "1.0", "id", id, "source", "uk.nhs.validated-relationships-service", "type", kind,
		"time", now.UTC().Format(time.RFC3339), "subject", string(r.key.Subject), "dataref", r.url)
	tx.Emit(fact.Fact{Kind: fact.Signal, Subject: r.key.Subject, Detail: signal.JSON()}.Event())
	return err
}

// objectIn returns a field of an object, after adding it if it is absent.
func objectIn(parent *fhir.Value, name string) *fhir.Value {
	if parent.Get(name) == nil {
		parent.Set(name, fhir.Object())
	}
	return parent.Get(name)
}
