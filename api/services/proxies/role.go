package proxies

import (
	"bytes"
	"crypto/sha256"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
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
	// Two of the legal bases.
	parental, ownConsent = "parental-responsibility", "consent"
	// consentAge is the age at which roles without the child's own consent end, and from which a person can be a proxy.
	consentAge = 16
	// maxVersionsRead limits the search for the version that made a role active.
	maxVersionsRead = 64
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
	// activated is when an active role last became so. Only getRole and rolesUnder set it.
	activated time.Time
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
		return role{key: rec.Key, consent: consent, url: string(rec.Attributes)}, nil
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
	for i := range roles {
		if basis := roles[i].basis(); basis != ownConsent && basis != parental && err == nil {
			err = roles[i].readActivation(r)
		}
	}
	return roles, err
}

// getRole returns the role with a key, or the zero role.
func getRole(reader record.Reader, key record.Key) (role, error) {
	r, _, err := roleTable.Get(reader, key)
	if err == nil {
		err = r.readActivation(reader)
	}
	return r, err
}

// readActivation sets activated from the history, which also covers the roles that earlier releases stored.
func (r *role) readActivation(reader record.Reader) error {
	if r.status() != active {
		return nil
	}
	read := 0
	for rec, err := range reader.History(r.key) {
		if read++; err != nil || read > maxVersionsRead || fhir.StringField(rec.Body, "status") != active {
			return err
		}
		if stamp, ok := fhir.ParseDateTime(gjson.GetBytes(rec.Body, "meta.lastUpdated").Str); ok {
			r.activated = stamp.Time
		}
	}
	return nil
}

func (r role) id() string     { return r.key.Rest }
func (r role) status() string { return r.consent.Get("status").Str() }
func (r role) open() bool     { return r.status() == active || r.status() == proposed }
func (r role) basis() string  { return codeOf(r.consent.Get("policyRule")) }

func (r role) period() *fhir.Value { return r.consent.Get("provision").Get("period") }

func (r role) proxy() fhir.Number {
	return fhir.Number(r.consent.Get("performer").At(0).Get("identifier").Get("value").Str())
}

// links reports whether the role was created for the two people. Earlier releases stored a role under the surviving
// number, so after an unmerge it may be under another patient's.
func (r role) links(patient, proxy person) bool {
	return proxy.has(r.proxy()) && patient.has(fhir.Number(r.consent.Get("patient").Get("identifier").Get("value").Str()))
}

// unenforcedLimit returns the first element of the provision that restricts the role in a way that no service enforces,
// or "".
func (r role) unenforcedLimit() string {
	provision := r.consent.Get("provision")
	if provision == nil {
		return ""
	}
	for _, p := range provision.Properties {
		switch {
		case p.Name == "id", p.Name == "period", p.Name == "actor", p.Name == "type" && p.Value.Str() == "permit":
		case p.Value.Kind == fhir.KindArray && len(p.Value.Items) == 0:
		default:
			return p.Name
		}
	}
	return ""
}

// inForce reports whether the role lets the proxy act for the patient.
func (r role) inForce(patient, proxy person, now time.Time) bool {
	started := calendar.HasStarted(r.period().Get("start").Str(), now)
	_, hasBirth := fhir.ParseDate(patient.birth)
	return r.status() == active && r.links(patient, proxy) && r.unenforcedLimit() == "" &&
		r.admits(proxy, now) && patient.visible() && !patient.dead &&
		started && now.Before(r.end(patient.birth)) && (hasBirth || r.basis() != parental)
}

// admits reports whether a person can be the role's proxy. A child can act only for their own child.
func (r role) admits(proxy person, now time.Time) bool {
	birthday, known := comingOfAge(proxy.birth)
	return proxy.exists() && !proxy.dead && (r.basis() == parental || !known || !now.Before(birthday))
}

// comingOfAge returns the instant at which a person reaches consentAge. A partial birth date counts from its first day.
func comingOfAge(birth string) (birthday time.Time, known bool) {
	born, _, known := calendar.ParseDays(birth)
	return calendar.Birthday(born, consentAge, calendar.Years).Start(), known
}

// endsAt reports whether the role was granted without the consent of a patient who comes of age at the given time.
func (r role) endsAt(birthday time.Time) bool {
	return r.basis() == parental || r.basis() != ownConsent && r.status() == active && r.activated.Before(birthday)
}

// never is later than any FHIR date.
var never = time.Date(10001, 1, 1, 0, 0, 0, 0, time.UTC)

// end returns the first instant at which the role has lapsed for a patient with the given birth date, or never. A
// period includes the whole of its last day, month or year.
func (r role) end(birth string) time.Time {
	end := never
	if last, ok := calendar.Parse(r.period().Get("end").Str()); ok && last.HasTime() {
		end = last.Start
	} else if ok {
		end = last.End
	}
	if birthday, known := comingOfAge(birth); known && birthday.Before(end) && r.endsAt(birthday) {
		return birthday
	}
	return end
}

// put stores the role. If it is open, it will be reviewed at the given time.
func (r role) put(tx *txn.Tx, review time.Time) {
	if r.open() && review.Before(never) {
		roleTable.Put(tx, r.key, r, record.Due(review))
	} else {
		roleTable.Put(tx, r.key, r)
	}
}

// save stores a new or changed role of the two people, and emits its signal. Either is the zero person if unknown.
func (r role) save(tx *txn.Tx, patient, proxy person, now time.Time) error {
	version, stamp := strconv.FormatUint(tx.NextVersion(r.key, tx.Version(r.key)), 10), string(fhir.AppendTimestamp(nil, now))
	r.consent.Set("id", fhir.NewString(r.id()))
	meta := objectIn(r.consent, "meta")
	meta.Set("versionId", fhir.NewString(version))
	meta.Set("lastUpdated", fhir.NewString(stamp))
	if r.activated.IsZero() {
		r.activated = now
	}
	r.put(tx, r.end(patient.birth))

	kind := "vrs-proxy-role-changed-1"
	if version == "1" {
		kind = "vrs-proxy-role-created-1"
	}
	seed := sha256.Sum256([]byte(r.id() + "/" + version + "/" + stamp))
	id, err := service.NewUUID(bytes.NewReader(seed[:]))
	signal := fhir.Object("specversion", "1.0", "id", id, "source", "uk.nhs.validated-relationships-service", "type", kind,
		"time", now.UTC().Format(time.RFC3339), "subject", string(r.key.Subject), "dataref", r.url,
		"filtering", fhir.Object("patient_ods_code", patient.practice(now), "proxy_ods_code", proxy.practice(now)))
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
