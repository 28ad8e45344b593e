package deidentify_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/deidentify"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// fakeShard is the control group's shard.
type fakeShard struct{ *recordtest.FakeShard }

func newFakeShard() fakeShard { return fakeShard{recordtest.New()} }

// add gives a domain a key and returns the domain.
func (s fakeShard) add(t testing.TB, domain string, seed byte, rotate bool) *deidentify.Domain {
	t.Helper()
	key := make([]byte, deidentify.KeyBytes)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(key)
	m, err := s.addKey(domain, key, rotate)
	if err != nil {
		t.Fatal(err)
	}
	if !m.IsZero() && m.Subject.Slot() != record.ControlSlot {
		t.Fatal("keys belong to the control group")
	}
	s.MustApply(t, m)
	return s.domain(t, domain)
}

func (s fakeShard) addKey(domain string, key []byte, rotate bool) (record.Mutation, error) {
	tx := txn.Begin(s, deidentify.KeysKey(domain).Subject)
	return tx.End(deidentify.AddKey(tx, domain, key, at, rotate))
}

func (s fakeShard) domain(t testing.TB, domain string) *deidentify.Domain {
	t.Helper()
	d, err := deidentify.NewDomain(domain, s.Records[deidentify.KeysKey(domain)].Body)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func pseudonym(t testing.TB, d *deidentify.Domain, kind deidentify.Type, value string) string {
	t.Helper()
	made, ok := d.AppendPseudonym(nil, kind, value)
	if !ok {
		t.Fatalf("%q is no %s", value, kind)
	}
	return string(made)
}

func number(i int) (string, bool) {
	n, ok := fhir.NumberFor(fmt.Sprint(400_000_000 + i))
	return string(n), ok
}

// TestTypes checks the normalisation, validation, round trip and pseudonym length of each type.
func TestTypes(t *testing.T) {
	d := newFakeShard().add(t, "dars-0001", 1, false)
	for _, c := range []struct {
		kind         deidentify.Type
		same, others []string
	}{
		{deidentify.NHSNumber, []string{"9990000018"}, []string{"9990000010", "999 000 0018", "999000001", "", "99900000180"}},
		{deidentify.Postcode, []string{"LS1 6AE", "ls16ae", "LS16AE", "Ls1  6ae"}, []string{"LS1", "LS1 6A", "", "LS1 6AEE", "1LS 6AE", "LS1\t6AE", strings.Repeat(" ", 20) + "LS16AE"}},
		{deidentify.Postcode, []string{"M1 1AA"}, []string{"ZZ"}},
		{deidentify.Postcode, []string{"SW1A 2AA"}, []string{"SW1A2A"}},
		{deidentify.DateOfBirth, []string{"2010-10-22"}, []string{"2010-10", "22/10/2010", "2010-02-30", ""}},
		{deidentify.DateOfDeath, []string{"2010-10-22"}, []string{"2010-10-22T10:00:00"}},
		{deidentify.PersonID, []string{"AB 12/3", " AB 12/3"}, []string{"", " ", strings.Repeat("x", 65), "a\x00b", "a\nb", "\xff"}},
		{deidentify.LocalPatientID, []string{strings.Repeat("x", 64)}, []string{"", "\x7f"}},
		{deidentify.LocalPatientID, []string{"0", "0 ", "0\u00a0"}, nil},
	} {
		first := pseudonym(t, d, c.kind, c.same[0])
		for _, value := range c.same {
			if got := pseudonym(t, d, c.kind, value); got != first {
				t.Errorf("%s %q and %q differ", c.kind, value, c.same[0])
			}
		}
		if value, ok := d.Reidentify(c.kind, first); !ok || value != c.same[0] || strings.Contains(first, c.same[0]) && len(c.same[0]) > 3 {
			t.Errorf("%s: %q opens to %q", c.kind, first, value)
		}
		for _, value := range c.others {
			if _, ok := d.AppendPseudonym(nil, c.kind, value); ok {
				t.Errorf("%q is no %s", value, c.kind)
			}
		}
	}
	if len(pseudonym(t, d, deidentify.Postcode, "M1 1AA")) != len(pseudonym(t, d, deidentify.Postcode, "SW1A 2AA")) {
		t.Error("a pseudonym's length tells the value's")
	}
}

// A pseudonym differs between domains and types, and decrypts only in its own.
func TestUnlinkable(t *testing.T) {
	s := newFakeShard()
	one, two := s.add(t, "dars-0001", 1, false), s.add(t, "dars-0002", 2, false)
	// That holds even for two domains with the same key.
	twin := s.add(t, "dars-0003", 1, false)
	for i := range 300 {
		n, ok := number(i)
		if !ok {
			continue
		}
		of := map[string]string{}
		for name, d := range map[string]*deidentify.Domain{"one": one, "two": two, "twin": twin} {
			for _, kind := range []deidentify.Type{deidentify.NHSNumber, deidentify.PersonID, deidentify.LocalPatientID} {
				made := pseudonym(t, d, kind, n)
				if had, ok := of[made]; ok {
					t.Fatalf("%s/%s has the pseudonym of %s", name, kind, had)
				}
				of[made] = name + "/" + string(kind)
			}
		}
		for made, where := range of {
			for name, d := range map[string]*deidentify.Domain{"one": one, "two": two, "twin": twin} {
				for _, kind := range []deidentify.Type{deidentify.NHSNumber, deidentify.PersonID, deidentify.LocalPatientID} {
					value, ok := d.Reidentify(kind, made)
					if here := name+"/"+string(kind) == where; ok != here || here && value != n {
						t.Fatalf("%s opened as %s/%s", where, name, kind)
					}
				}
			}
		}
	}
}

// The pseudonyms of consecutive numbers are distinct, have uniform bytes, and differ in about half their bits.
func TestDistribution(t *testing.T) {
	d := newFakeShard().add(t, "dars-0001", 7, false)
	seen := map[string]bool{}
	var counts [256]float64
	var before []byte
	total, flipped, compared := 0.0, 0, 0
	for i := 0; len(seen) < 20_000; i++ {
		n, ok := number(i)
		if !ok {
			continue
		}
		made := pseudonym(t, d, deidentify.NHSNumber, n)
		if seen[made] {
			t.Fatal("two numbers with one pseudonym")
		}
		seen[made] = true
		raw, err := base64.RawURLEncoding.DecodeString(made)
		if err != nil || raw[0] != 1 {
			t.Fatal(raw, err)
		}
		for j, b := range raw[1:] {
			counts[b]++
			total++
			if before != nil {
				flipped += bits.OnesCount8(b ^ before[j])
				compared += 8
			}
		}
		before = raw[1:]
	}
	chi := 0.0
	for _, n := range counts {
		chi += (n - total/256) * (n - total/256) / (total / 256)
	}
	// With 255 degrees of freedom the mean is 255. Allow five standard deviations of 22.6.
	if chi < 142 || chi > 368 {
		t.Errorf("chi-squared %.1f over 255 degrees of freedom", chi)
	}
	if share := float64(flipped) / float64(compared); math.Abs(share-0.5) > 0.002 {
		t.Errorf("%.4f of the bits differ between neighbours", share)
	}
}

// After a rotation, old pseudonyms still decrypt.
func TestRotation(t *testing.T) {
	s := newFakeShard()
	first := s.add(t, "dars-0001", 1, false)
	old := pseudonym(t, first, deidentify.NHSNumber, "9990000018")
	second := s.add(t, "dars-0001", 3, true)
	newer := pseudonym(t, second, deidentify.NHSNumber, "9990000018")
	if old == newer {
		t.Fatal("the key was not rotated")
	}
	for _, made := range []string{old, newer} {
		if value, ok := second.Reidentify(deidentify.NHSNumber, made); !ok || value != "9990000018" {
			t.Error("does not open after a rotation")
		}
	}
	if _, ok := first.Reidentify(deidentify.NHSNumber, newer); ok {
		t.Error("a key that is not there yet opens nothing")
	}
}

// Creating a domain is idempotent. Invalid keys, invalid names and unknown domains are rejected.
func TestKeys(t *testing.T) {
	s := newFakeShard()
	d := s.add(t, "dars-0001", 1, false)
	if again := s.add(t, "dars-0001", 2, false); pseudonym(t, again, deidentify.NHSNumber, "9990000018") != pseudonym(t, d, deidentify.NHSNumber, "9990000018") {
		t.Error("made again, with another key")
	}
	key := make([]byte, deidentify.KeyBytes)
	for _, domain := range []string{"", "a b", "a/b", strings.Repeat("x", 65)} {
		if _, err := s.addKey(domain, key, false); !errors.Is(err, deidentify.ErrBadDomain) {
			t.Error(domain, err)
		}
	}
	if _, err := s.addKey("short", key[1:], false); err == nil {
		t.Error("a short key")
	}
	if _, err := s.addKey("dars-9999", key, true); !errors.Is(err, deidentify.ErrUnknownDomain) {
		t.Error(err)
	}
	for range 254 {
		m, err := s.addKey("dars-0001", key, true)
		if err != nil {
			t.Fatal(err)
		}
		s.MustApply(t, m)
	}
	if _, err := s.addKey("dars-0001", key, true); !errors.Is(err, deidentify.ErrTooManyKeys) {
		t.Error(err)
	}
	for _, body := range []string{"", "[]", "{", `[{"key":"AAAA"}]`} {
		if _, err := deidentify.NewDomain("x", []byte(body)); !errors.Is(err, txn.ErrCorrupt) {
			t.Errorf("%q: %v", body, err)
		}
	}
}

func refused(t *testing.T, what string, err error, status int) {
	t.Helper()
	var issue *fhir.Issue
	if !errors.As(err, &issue) || issue.Status != status || strings.Contains(issue.Diagnostics, "9990000010") {
		t.Errorf("%s: %+v, want %d", what, issue, status)
	}
}

func TestRequests(t *testing.T) {
	many := strings.TrimSuffix(strings.Repeat(`"x",`, 1001), ",")
	for _, body := range []string{
		"", "[]", `{"type":"nhs-number","values":[]}`, `{"domain":"a b","type":"nhs-number","values":[]}`, `{"domain":7,"type":"nhs-number","values":[]}`,
		`{"domain":"d","type":"name","values":[]}`, `{"domain":"d","values":[]}`, `{"domain":"d","type":"nhs-number"}`, `{"domain":"d","type":"nhs-number","values":"x"}`,
		`{"domain":"d","type":"nhs-number","values":[7]}`, `{"domain":"d","type":"nhs-number","values":[null]}`, `{"domain":"d","type":"nhs-number","values":[],"purpose":7}`,
		`{"domain":"d","type":"nhs-number","values":[],"purpose":"` + strings.Repeat("x", 501) + `"}`, `{"domain":"d","type":"nhs-number","values":[` + many + `]}`,
	} {
		_, err := deidentify.ParseRequest(deidentify.OpReidentify, []byte(body))
		refused(t, body[:min(len(body), 80)], err, 400)
	}
	if _, err := deidentify.ParseRequest(deidentify.OpPseudonymise, []byte(`{"domain":"d","type":"nhs-number","values":[`+many+`]}`)); err != nil {
		t.Error(err)
	}
}

// The response keeps every place, also that of an opt-out. An error gives a value's index without quoting it.
func TestPseudonymise(t *testing.T) {
	s := newFakeShard()
	d, other := s.add(t, "d", 1, false), s.add(t, "e", 2, false)
	ask := func(values, purpose string) deidentify.Request {
		q, err := deidentify.ParseRequest(deidentify.OpPseudonymise, []byte(`{"domain":"d","type":"nhs-number","values":`+values+`,"purpose":`+purpose+`}`))
		if err != nil {
			t.Fatal(err)
		}
		return q
	}
	q := ask(`["9990000018","9000000009","9990000018"]`, `"Research release"`)
	a, err := deidentify.Pseudonymise(d, q, nil)
	if err != nil || !json.Valid(a.Body) || a.ContentType != "application/json" {
		t.Fatal(string(a.Body), err)
	}
	made := gjson.GetBytes(a.Body, "values").Array()
	if len(made) != 3 || made[0].String() != made[2].String() || made[0].String() == made[1].String() {
		t.Error(made)
	}
	numbers, err := q.Numbers()
	if err != nil || !slices.Equal(numbers, []fhir.Number{"9990000018", "9000000009", "9990000018"}) {
		t.Error(numbers, err)
	}
	a, err = deidentify.Pseudonymise(d, q, map[int]bool{0: true, 2: true})
	if got := gjson.GetBytes(a.Body, "values").Array(); err != nil || len(got) != 3 || got[0].Raw != "null" || got[1].String() != made[1].String() {
		t.Error(string(a.Body), err)
	}
	bad := ask(`["9990000018","9990000010"]`, `""`)
	_, err = deidentify.Pseudonymise(d, bad, nil)
	refused(t, "invalid", err, 400)
	_, err = bad.Numbers()
	refused(t, "invalid", err, 400)
	back, err := deidentify.ParseRequest(deidentify.OpReidentify, []byte(`{"domain":"d","type":"nhs-number","values":["`+made[1].String()+`"]}`))
	if err != nil {
		t.Fatal(err)
	}
	if a, err := deidentify.Reidentify(d, back); err != nil || string(a.Body) != `{"values":["9000000009"]}` {
		t.Error(string(a.Body), err)
	}
	_, err = deidentify.Reidentify(other, back)
	refused(t, "another domain's", err, 400)
	if a, err := deidentify.Pseudonymise(d, ask("[]", `""`), nil); err != nil || string(a.Body) != `{"values":[]}` {
		t.Error(string(a.Body), err)
	}
}

// The record has the caller, purpose and pseudonyms, but not their values.
func TestAudit(t *testing.T) {
	q := deidentify.Request{Domain: "d", Type: deidentify.NHSNumber, Values: []string{"p1", "p2"}, Purpose: "safety recall"}
	m, err := txn.Run(newFakeShard(), deidentify.AuditSubject("d"), func(tx *txn.Tx) error {
		return deidentify.Audit(tx, q, access.Caller{Application: "app", User: "u", Organisation: "X26"}, record.RequestID{1}, at)
	})
	if err != nil || len(m.Appends) != 1 || m.Appends[0].Key.Table != record.Reidentifications || m.Appends[0].Key.Slot() != m.Subject.Slot() {
		t.Fatal(m, err)
	}
	if got := string(m.Appends[0].Body); got != `{"time":"2026-11-20T12:00:00Z","application":"app","user":"u","organisation":"X26","type":"nhs-number","purpose":"safety recall","pseudonyms":["p1","p2"]}` {
		t.Error(got)
	}
}

// Only the scope for both the operation and the domain grants access.
func TestAllow(t *testing.T) {
	for _, mode := range []access.Mode{"", access.Application, access.PrivilegedApplication, access.HealthcareWorker, access.Patient} {
		for _, scope := range []string{"", "deid:pseudonymise:d", "deid:reidentify:d", "deid:pseudonymise:e", "deid:reidentify:e", "deid:reidentify:", "deid:*"} {
			for op, needed := range map[deidentify.Operation]string{deidentify.OpPseudonymise: "deid:pseudonymise:d", deidentify.OpReidentify: "deid:reidentify:d", 0: "none"} {
				err := deidentify.Allow(op, "d", access.Caller{Mode: mode, Scopes: []string{scope}})
				if may := scope == needed && mode != "" && mode != access.Patient; may != (err == nil) {
					t.Errorf("%q %q %d: %v", mode, scope, op, err)
				}
				if err != nil {
					refused(t, scope, err, 403)
				}
			}
		}
	}
}

// FuzzReidentify checks that a forged pseudonym neither decrypts nor causes a panic.
func FuzzReidentify(f *testing.F) {
	d := newFakeShard().add(f, "d", 1, false)
	f.Add(pseudonym(f, d, deidentify.NHSNumber, "9990000018"))
	f.Add("")
	f.Add("AQ")
	f.Fuzz(func(t *testing.T, text string) {
		value, ok := d.Reidentify(deidentify.NHSNumber, text)
		if ok && pseudonym(t, d, deidentify.NHSNumber, value) != text {
			t.Fatal("two texts open to one value")
		}
	})
}

// FuzzRequest checks that any body gets a response or an issue.
func FuzzRequest(f *testing.F) {
	d := newFakeShard().add(f, "d", 1, false)
	f.Add([]byte(`{"domain":"d","type":"postcode","values":["LS1 6AE"],"purpose":"x"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		q, err := deidentify.ParseRequest(deidentify.OpPseudonymise, body)
		if err == nil {
			var a fhir.Response
			if a, err = deidentify.Pseudonymise(d, q, nil); err == nil && !json.Valid(a.Body) {
				t.Fatal(string(a.Body))
			}
		}
		var issue *fhir.Issue
		if err != nil && (!errors.As(err, &issue) || issue.Status != 400) {
			t.Fatal(err)
		}
	})
}

func BenchmarkPseudonymise(b *testing.B) {
	d := newFakeShard().add(b, "d", 1, false)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		dst := make([]byte, 0, 64)
		for pb.Next() {
			dst, _ = d.AppendPseudonym(dst[:0], deidentify.NHSNumber, "9990000018")
		}
	})
}

func BenchmarkReidentify(b *testing.B) {
	d := newFakeShard().add(b, "d", 1, false)
	made := pseudonym(b, d, deidentify.NHSNumber, "9990000018")
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			d.Reidentify(deidentify.NHSNumber, made)
		}
	})
}

// BenchmarkRequest measures a request with 10,000 NHS numbers, including its JSON.
func BenchmarkRequest(b *testing.B) {
	d := newFakeShard().add(b, "d", 1, false)
	body := []byte(`{"domain":"d","type":"nhs-number","values":[` + strings.TrimSuffix(strings.Repeat(`"9990000018",`, 10_000), ",") + `]}`)
	b.ReportAllocs()
	for b.Loop() {
		q, err := deidentify.ParseRequest(deidentify.OpPseudonymise, body)
		if err != nil {
			b.Fatal(err)
		}
		if _, err := deidentify.Pseudonymise(d, q, nil); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(10_000*float64(b.N)/b.Elapsed().Seconds(), "values/s")
}
