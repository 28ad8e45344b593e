package xml

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/lab/property"
)

// patient wraps the elements of a Patient.
func patient(elements string) string {
	return `<Patient xmlns="http://hl7.org/fhir">` + elements + `</Patient>`
}

// TestBothForms converts between equivalent JSON and XML in both directions.
func TestBothForms(t *testing.T) {
	tests := []struct{ name, json, xml string }{
		{"a primitive with an extension", `"birthDate":"2019-10-02","_birthDate":{"extension":[{"url":"u","valueDateTime":"2019-10-02T20:12:00+00:00"}]}`,
			`<birthDate value="2019-10-02"><extension url="u"><valueDateTime value="2019-10-02T20:12:00+00:00"/></extension></birthDate>`},
		{"an extension without a value", `"_birthDate":{"extension":[{"url":"u","valueCode":"x"}]}`,
			`<birthDate><extension url="u"><valueCode value="x"/></extension></birthDate>`},
		{"lists", `"name":[{"use":"official","family":"O'Neill","given":["Ada","May"]}]`,
			`<name><use value="official"/><family value="O'Neill"/><given value="Ada"/><given value="May"/></name>`},
		{"a list where one has an extension", `"name":[{"given":["Ada","May"],"_given":[null,{"id":"m"}]}]`,
			`<name><given value="Ada"/><given value="May" id="m"/></name>`},
		{"a list where one has no value", `"name":[{"given":[null,"May"],"_given":[{"id":"a"},null]}]`,
			`<name><given id="a"/><given value="May"/></name>`},
		{"a list without values", `"name":[{"_given":[{"id":"a"}]}]`, `<name><given id="a"/></name>`},
		{"the id of an element and of a resource", `"id":"p1","name":[{"id":"n1","text":"x"}]`, `<id value="p1"/><name id="n1"><text value="x"/></name>`},
		{"a resource within", `"contained":[{"resourceType":"Location","id":"w1"}]`, `<contained><Location><id value="w1"/></Location></contained>`},
		{"types", `"active":true,"multipleBirthInteger":2`, `<active value="true"/><multipleBirthInteger value="2"/>`},
		{"digits as they were written", `"extension":[{"url":"u","valueDecimal":1.50}]`, `<extension url="u"><valueDecimal value="1.50"/></extension>`},
		{"characters", `"name":[{"text":"a & \"b\" <c>\td\u000d\ne ü 𝒳"}]`, `<name><text value="a &amp; &quot;b&quot; &lt;c>&#9;d&#13;&#10;e ü 𝒳"/></name>`},
		{"narrative", `"text":{"status":"generated","div":"<div xmlns=\"http://www.w3.org/1999/xhtml\"><!-- as it stands --><p class='a'>1 &lt; 2<br/></p>\n</div>"}`,
			"<text><status value=\"generated\"/><div xmlns=\"http://www.w3.org/1999/xhtml\"><!-- as it stands --><p class='a'>1 &lt; 2<br/></p>\n</div></text>"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			json := `{"resourceType":"Patient",` + test.json + `}`
			resource, err := fhir.ParseJSON([]byte(json))
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range []Version{STU3, R4} {
				written, err := v.Write(resource)
				if err != nil || string(written) != patient(test.xml) {
					t.Errorf("written as %s, %v", written, err)
				}
				read, err := v.Parse([]byte(patient(test.xml)))
				if err != nil || string(read.JSON()) != json {
					t.Errorf("read as %s, %v", read.JSON(), err)
				}
			}
		})
	}
}

// Valid documents are accepted even if Write would format them differently.
func TestReadAsSentByOthers(t *testing.T) {
	tests := []struct{ name, xml, json string }{
		{"any order", patient(`<gender value="female"/><active value="true"/><name><given value="A"/><family value="B"/><given value="C"/></name>`),
			`{"resourceType":"Patient","gender":"female","active":true,"name":[{"given":["A","C"],"family":"B"}]}`},
		{"what XML lets stand around", "\ufeff<?xml version=\"1.0\" encoding=\"utf-8\"?>\r\n<!-- c --><?pi x?>" + patient("\n <!-- c -->\t<gender\n value='male'></gender><?pi?>") + "<!-- c -->\n",
			`{"resourceType":"Patient","gender":"male"}`},
		{"a prefix", `<f:Patient xmlns:f="http://hl7.org/fhir"><f:gender value="male"/></f:Patient>`, `{"resourceType":"Patient","gender":"male"}`},
		{"the place of a schema", `<Patient xmlns="http://hl7.org/fhir" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://hl7.org/fhir fhir-all.xsd"><gender value="male"/></Patient>`,
			`{"resourceType":"Patient","gender":"male"}`},
		{"a line's end within a value is a space, a numbered one is itself", patient("<gender value=\"a\r\nb\tc&#10;d\"/>"), `{"resourceType":"Patient","gender":"a b c\nd"}`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			read, err := STU3.Parse([]byte(test.xml))
			if err != nil || string(read.JSON()) != test.json {
				t.Errorf("read as %s, %v", read.JSON(), err)
			}
		})
	}
}

// Invalid documents are rejected with the right path.
func TestInvalidXML(t *testing.T) {
	nested := func(n int) string {
		return patient(strings.Repeat(`<extension url="u">`, n) + `<valueCode value="x"/>` + strings.Repeat("</extension>", n))
	}
	div := func(inner string) string {
		return patient(`<text><div xmlns="http://www.w3.org/1999/xhtml">` + inner + `</div></text>`)
	}
	tests := []struct{ name, xml, path, reason string }{
		{"nothing", "", "", "no element"},
		{"an unknown element", patient(`<name><given value="a"/></name><name><shoeSize value="4"/></name>`), "name/1/shoeSize", "no element of HumanName"},
		{"an unknown attribute", patient(`<gender code="a"/>`), "gender/code", "no attribute"},
		{"the attribute of another type", patient(`<name url="a"/>`), "name/0/url", "no attribute"},
		{"a resource's id as an attribute", `<Patient xmlns="http://hl7.org/fhir" id="1"/>`, "id", "no attribute"},
		{"text", patient(`<gender value="male"/>x`), "", "text between"},
		{"twice", patient(`<gender value="male"/><gender value="male"/>`), "gender", "more than once"},
		{"an extension twice", patient(`<gender id="a"/><gender id="b"/>`), "gender", "more than once"},
		{"empty", patient(`<name/>`), "name/0", "neither"},
		{"an empty value", patient(`<gender value=""/>`), "gender", "cannot have"},
		{"a number that is none", patient(`<multipleBirthInteger value="01"/>`), "multipleBirthInteger", "cannot have"},
		{"a truth that is none", patient(`<active value="1"/>`), "active", "cannot have"},
		{"another namespace", `<Patient xmlns="urn:x"/>`, "Patient", "no resource"},
		{"no namespace", `<Patient/>`, "Patient", "no resource"},
		{"another namespace within", patient(`<gender xmlns="urn:x" value="male"/>`), "gender", "no element"},
		{"a type that is no resource", `<HumanName xmlns="http://hl7.org/fhir"/>`, "HumanName", "no resource"},
		{"no resource within", patient(`<contained/>`), "contained/0", "no resource in it"},
		{"two resources within", patient(`<contained><Patient/><Patient/></contained>`), "contained/0", "more than one"},
		{"a document type", `<!DOCTYPE Patient>` + patient(""), "", "document type"},
		{"a document type with entities", `<!DOCTYPE Patient [<!ENTITY a "b"><!ENTITY c "&a;&a;">]>` + patient(`<gender value="&c;"/>`), "", "document type"},
		{"an entity", patient(`<gender value="&nbsp;"/>`), "", "well-formed"},
		{"an end too early", `<Patient xmlns="http://hl7.org/fhir"><gender value="a"/>`, "", "well-formed"},
		{"a second root", patient("") + patient(""), "", "follows"},
		{"another encoding", `<?xml version="1.0" encoding="ISO-8859-1"?>` + patient(""), "", "UTF-8"},
		{"too deep", nested(16), strings.Repeat("extension/0/", 15) + "extension/0", "too deep"},
		{"narrative with a prefix", div(`<a:p xmlns:a="http://www.w3.org/1999/xhtml"/>`), "text/div", "plain"},
		{"narrative in another namespace", div(`<p xmlns="urn:x"/>`), "text/div", "plain"},
		{"narrative with an attribute twice", div(`<p class="a" class="b"/>`), "text/div", "twice"},
		{"narrative too deep", div(strings.Repeat("<b>", 32) + strings.Repeat("</b>", 32)), "text/div", "too deep"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			read, err := STU3.Parse([]byte(test.xml))
			var refused *fhir.SyntaxError
			if !errors.As(err, &refused) || refused.Path != test.path || !strings.Contains(refused.Reason, test.reason) {
				t.Errorf("%v, %v", read, err)
			}
		})
	}
	if _, err := STU3.Parse([]byte(nested(15))); err != nil {
		t.Error("as deep as JSON may be:", err)
	}
}

// TestWrittenFromJSON covers lenient JSON, and JSON that XML cannot represent.
func TestWrittenFromJSON(t *testing.T) {
	tests := []struct{ name, json, xml, path string }{
		{"nothing in it", `"gender":"","name":[{}],"contact":[],"address":[{"line":[""]}],"active":null,"contained":[{}]`, "", ""},
		{"members in another order", `"_gender":{"id":"g"},"name":[{"given":["Ada"],"family":"B"}],"gender":"male","active":true`,
			`<active value="true"/><name><family value="B"/><given value="Ada"/></name><gender value="male" id="g"/>`, ""},
		{"one for a list of one", `"name":{"given":"Ada"}`, `<name><given value="Ada"/></name>`, ""},
		{"narrative without its div", `"text":{"div":"Seen &amp; well"}`, `<text><div xmlns="http://www.w3.org/1999/xhtml">Seen &amp; well</div></text>`, ""},
		{"narrative without its namespace", `"text":{"div":" <div>a</div>"}`, `<text><div xmlns="http://www.w3.org/1999/xhtml">a</div></text>`, ""},
		{"an unknown member", `"name":[{"shoeSize":1}]`, "", "name/0/shoeSize"},
		{"an extension of what is no primitive", `"_name":[{"id":"a"}]`, "", "_name"},
		{"a list for one", `"gender":["male"]`, "", "gender"},
		{"an object for a text", `"gender":{"a":1}`, "", "gender"},
		{"a text for an object", `"name":["Ada"]`, "", "name/0"},
		{"a text for a number", `"multipleBirthInteger":"two"`, "", "multipleBirthInteger"},
		{"a character that XML cannot have", `"name":[{"given":["a","\u0001"]}]`, "", "name/0/given/1"},
		{"no XHTML", `"text":{"div":"<div>&nbsp;</div>"}`, "", "text/div"},
		{"more than XHTML", `"text":{"div":"<div/><div/>"}`, "", "text/div"},
		{"no resource", `"contained":[{"resourceType":"HumanName"}]`, "", "contained/0/resourceType"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			resource, err := fhir.ParseJSON([]byte(`{"resourceType":"Patient",` + test.json + `}`))
			if err != nil {
				t.Fatal(err)
			}
			written, err := STU3.Write(resource)
			var refused *fhir.SyntaxError
			switch {
			case test.path != "":
				if !errors.As(err, &refused) || refused.Path != test.path {
					t.Errorf("%s, %v", written, err)
				}
			case err != nil || string(written) != strings.Replace(patient(test.xml), `hl7.org/fhir"></Patient>`, `hl7.org/fhir"/>`, 1):
				t.Errorf("%s, %v", written, err)
			}
		})
	}
}

// XML has the same limit on values as JSON.
func TestBoundOfValues(t *testing.T) {
	for _, names := range []int{1, 100} {
		r := newReader(STU3, []byte(patient(`<name>`+strings.Repeat(`<given value="a"/>`, names)+`</name>`)))
		r.values = fhir.MaxValues - names - len("{[{[") // an object, a list, an object and a list
		start, _ := r.start()
		if _, e := r.resource(*start, 0); e != nil {
			t.Error(e)
		}
		if _, e := r.value(fhir.KindNull, ""); e == nil || e.Reason != "too many values" {
			t.Error("one more:", e)
		}
	}
}

// generator generates random resources from the schema.
type generator struct {
	random *rand.Rand
	v      Version
	// left is how many more values it may make.
	left int
}

func (m *generator) resource(depth int) *fhir.Value {
	for {
		if d := &m.v.release.Types[m.random.IntN(len(m.v.release.Types))]; d.Resource {
			r := m.object(d, depth)
			r.SetFirst("resourceType", fhir.NewString(d.Name))
			return r
		}
	}
}

// object generates a non-empty object, because an empty one would not be written.
func (m *generator) object(d *schema.Type, depth int) *fhir.Value {
	o := fhir.NewObject()
	for len(o.Properties) == 0 {
		for i := range d.Elements {
			e := &d.Elements[i]
			if m.random.IntN(len(d.Elements)) > 3 || m.left < 0 && len(o.Properties) > 0 || depth > 12 && !e.Kind.IsPrimitive() {
				continue
			}
			switch {
			case !e.Repeats:
				o.Set(e.Name, m.value(e, depth+1))
			default:
				list := fhir.NewArray()
				for range 1 + m.random.IntN(3) {
					list.Items = append(list.Items, m.value(e, depth+2))
				}
				o.Set(e.Name, list)
			}
			if e.Kind.IsPrimitive() && e.Kind != schema.XHTML && !e.Repeats && !d.IsAttribute(e.Name) && m.random.IntN(8) == 0 {
				o.Set("_"+e.Name, fhir.NewObject(fhir.Property{Name: "id", Value: m.text()}))
			}
		}
	}
	return o
}

func (m *generator) value(e *schema.Element, depth int) *fhir.Value {
	m.left--
	switch {
	case e.Kind == schema.Boolean:
		return &fhir.Value{Kind: fhir.KindBool, Text: []string{"true", "false"}[m.random.IntN(2)]}
	case e.Kind.IsNumber():
		return &fhir.Value{Kind: fhir.KindNumber, Text: []string{"0", "-1.50", "12e3"}[m.random.IntN(3)]}
	case e.Kind == schema.XHTML:
		return fhir.NewString(`<div xmlns="http://www.w3.org/1999/xhtml">a</div>`)
	case e.Kind.IsPrimitive():
		return m.text()
	case e.Kind == schema.Resource:
		return m.resource(depth)
	}
	return m.object(m.v.release.TypeOf(e), depth)
}

func (m *generator) text() *fhir.Value {
	letters := []rune("ab \t\n\r&<>\"'é𝒳;#]")
	s := make([]rune, 1+m.random.IntN(5))
	for i := range s {
		s[i] = letters[m.random.IntN(len(letters))]
	}
	return fhir.NewString(string(s))
}

// TestRandomRoundTrip writes resources of all types and reads them again. A failure names its seed.
func TestRandomRoundTrip(t *testing.T) {
	seed := property.Seed()
	for range 200 {
		seed++
		for _, v := range []Version{STU3, R4} {
			m := &generator{rand.New(rand.NewPCG(seed, 1)), v, 100}
			resource := m.resource(0)
			written, err := v.Write(resource)
			if err != nil {
				t.Fatalf("seed %d: %v in %s", seed, err, resource.JSON())
			}
			read, err := v.Parse(written)
			if err != nil || !fhir.Equal(resource, read) {
				t.Fatalf("seed %d: %s\nwas read as %s, %v\nfrom %s", seed, resource.JSON(), read.JSON(), err, written)
			}
			if again, err := v.Write(read); err != nil || string(again) != string(written) {
				t.Fatalf("seed %d: %s\nwas written again as %s, %v", seed, written, again, err)
			}
		}
	}
}

// Any accepted input converts to valid JSON, and can be written again.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		patient(`<id value="a"/><text><status value="generated"/><div xmlns="http://www.w3.org/1999/xhtml"><p>a</p></div></text><active value="true"/>` +
			`<name><given value="A&#10;"/><given><extension url="u"><valueDecimal value="1.0"/></extension></given></name>`),
		`<Bundle xmlns="http://hl7.org/fhir"><entry><resource><Patient><birthDate value="2020" id="b"/></Patient></resource></entry></Bundle>`,
		`<!DOCTYPE a>`, `<?xml version="1.0"?><f:Patient xmlns:f="http://hl7.org/fhir"/>`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, version := range []Version{STU3, R4} {
			read, err := version.Parse(body)
			if err != nil {
				continue
			}
			if again, err := fhir.ParseJSON(read.JSON()); err != nil || !fhir.Equal(read, again) {
				t.Fatalf("%s: %v", read.JSON(), err)
			}
			written, err := version.Write(read)
			if err != nil {
				t.Fatalf("%s: %v", read.JSON(), err)
			}
			if again, err := version.Parse(written); err != nil || !fhir.Equal(read, again) {
				t.Fatalf("%s: %v", written, err)
			}
		}
	})
}
