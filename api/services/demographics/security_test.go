package demographics_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// TestLoadKeepsARestriction checks that a load changes the confidentiality only if it specifies one.
func TestLoadKeepsARestriction(t *testing.T) {
	as := func(security, pds string) string {
		return resident{number: jane, names: named("usual", "Smith", "Jane"), birth: "1984-03-02", postcode: "LS1 6AE", security: security, pds: pds}.seed()
	}
	change := func(line, path string, value any) string {
		if value == nil {
			line, _ = sjson.Delete(line, path)
		} else {
			line, _ = sjson.Set(line, path, value)
		}
		return line
	}
	silent := map[string]string{
		"no security": change(as("", ""), "resource.meta.security", nil), "an empty list": change(as("", ""), "resource.meta.security", []any{}),
		"no meta": change(as("", ""), "resource.meta", nil), "null": strings.Replace(as("", ""), `[{"code":"U"}]`, "null", 1),
		"an invalidated number": change(as("", `{"invalidated":true}`), "resource.meta", nil),
		"a bare Patient":        gjson.Get(change(as("", ""), "resource.meta", nil), "resource").Raw,
	}
	for _, stored := range []string{"U", "R", "V"} {
		lines := map[string]string{stored: as(stored, "")}
		for what, line := range silent {
			lines[what] = line
		}
		for _, other := range []string{"U", "R", "V"} {
			lines["says "+other] = as(other, "")
		}
		for what, line := range lines {
			s := newShelf()
			s.load(t, as(stored, ""), line)
			want := stored
			if text, is := strings.CutPrefix(what, "says "); is {
				want = text
			}
			rec := s.Records[patientKey(jane)]
			standing, err := people.AccessStatusOf(rec)
			if err != nil || string(rune(standing.Security)) != want || want != "U" && gjson.GetBytes(rec.Body, "meta.security.0.code").String() != want {
				t.Errorf("%s over %s: %c, %s, %v", what, stored, standing.Security, gjson.GetBytes(rec.Body, "meta"), err)
			}
			s.load(t, line)
			if again := s.Records[patientKey(jane)].Version; again != rec.Version {
				t.Errorf("%s over %s: loaded again, version %d becomes %d", what, stored, rec.Version, again)
			}
		}
	}
}

// TestNewcomerBeginsRestricted checks that a create can request a restriction, and that a newborn inherits the
// mother's.
func TestNewcomerBeginsRestricted(t *testing.T) {
	for _, c := range []struct{ asked, mother, want string }{
		{"", "", "U"}, {"U", "", "U"}, {"N", "", "U"}, {"R", "", "R"}, {"V", "", "V"},
		{"", "U", "U"}, {"", "R", "R"}, {"U", "V", "V"}, {"V", "R", "V"},
	} {
		body, meta := newcomer, map[string]any{"security": []any{map[string]any{"code": c.asked}}}
		if c.asked != "" {
			body, _ = sjson.Set(newcomer, "meta", meta)
		}
		n, err := demographics.ParseCreate([]byte(body), noon())
		if c.mother != "" {
			bundle := birthBundle()
			if c.asked != "" {
				bundle, _ = sjson.Set(bundle, "entry.0.resource.meta", meta)
			}
			n, err = demographics.ParseBirth([]byte(bundle), false, noon())
			if mother, born := n.Mother(); mother != anne || !born {
				t.Errorf("the mother is %q", mother)
			}
			n = n.WithSecurity(people.Security(c.mother[0]))
		}
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		s := newShelf()
		resp, err := s.createAs(t, n, record.RequestID{1}, jane)
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		if got := gjson.GetBytes(resp.Body, "meta.security.0.code").String(); got != c.want {
			t.Errorf("%v: %s", c, got)
		}
		read, err := demographics.Read(s, access.Caller{Mode: access.HealthcareWorker}, jane)
		if err != nil || string(read.Body) != string(resp.Body) || gjson.GetBytes(read.Body, "address").Exists() != (c.want == "U") {
			t.Errorf("%v: created %s, read %s, %v", c, resp.Body, read.Body, err)
		}
		kin, err := demographics.RelatedPersons(s, access.Caller{Mode: access.HealthcareWorker}, jane, publicBase, noon())
		if err != nil || strings.Contains(string(kin.Body), anne) != (c.mother == "U" && c.want == "U") {
			t.Errorf("%v: related people %s, %v", c, kin.Body, err)
		}
	}
}

// TestMergeDuringLoad checks that a load conflicts with a concurrent merge of a restricted number, whose restriction
// it would otherwise end.
func TestMergeDuringLoad(t *testing.T) {
	parse := func(p resident) demographics.Seed {
		p.names, p.birth = named("usual", "Smith", "Jane"), "1984-03-02"
		seed, err := demographics.ParseSeed([]byte(p.seed()))
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		return seed
	}
	for _, before := range []string{"", "V"} {
		s := newShelf()
		if before != "" {
			s.load(t, resident{number: retained, names: named("usual", "Smith", "Jane"), birth: "1984-03-02", security: before}.seed())
		}
		load, err := runLoad(s, parse(resident{number: retained, security: "U"}))
		if err != nil {
			t.Fatal(err)
		}
		merge := parse(resident{number: merged, security: "R", pds: `{"supersededBy":"` + retained + `"}`})
		_, err = runMerge(s, merge)
		var unnoted *demographics.UnrecordedMergeError
		if !errors.As(err, &unnoted) {
			t.Fatal(err)
		}
		note, err := runSeedNote(s, merge.WithRecordedMerge(unnoted), retained)
		if err != nil || !s.apply(note) || s.apply(load.Mutation) {
			t.Errorf("over %q: the load is made: %v", before, err)
		}
	}
}

// TestRestrictionEnded checks when a restriction ended, and whether that was explicit.
func TestRestrictionEnded(t *testing.T) {
	for versions, want := range map[string]string{ // newest first; - is unspecified
		"U": "", "UU": "", "R": "", "RU": "", "VUR": "", "UR": "1 said", "-R": "1 silent", "U-V": "2 silent", "-UR": "2 said", "UU-": "",
	} {
		end, ended, err := demographics.RestrictionEnded(func(yield func(record.Record, error) bool) {
			for i, code := range versions {
				body := `{"resourceType":"Patient","meta":{"security":[{"code":"` + string(code) + `"}]}}`
				if code == '-' {
					body = `{"resourceType":"Patient","meta":{}}`
				}
				attributes, err := demographics.Attributes([]byte(body), people.Status{})
				if !yield(record.Record{Version: 1, Time: int64(i + 1), Attributes: attributes, Body: []byte(body)}, err) {
					return
				}
			}
		})
		got := ""
		if ended {
			got = fmt.Sprint(end.At.UnixMicro(), map[bool]string{true: " silent", false: " said"}[end.Silent])
		}
		if got != want || err != nil {
			t.Errorf("%s: %q, want %q, %v", versions, got, want, err)
		}
	}
}
