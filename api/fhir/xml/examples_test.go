package xml

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/lab/testenv"
)

// notFHIR reports whether path is a known deviation from FHIR in the examples.
func notFHIR(path string) bool {
	return slices.ContainsFunc([]string{
		"performer/identifier", // given as a list
		"masterIdentifier",     // given as a list
		"address/0",            // a placeholder
	}, func(end string) bool { return strings.HasSuffix(path, end) })
}

// Every example round-trips between JSON and XML.
func TestExamples(t *testing.T) {
	examples := testenv.External(t, "examples")
	tried := 0
	err := filepath.WalkDir(examples, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		body, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		v := R4
		if strings.Contains(name, "nems") || strings.Contains(name, "ndop") {
			v = STU3
		}
		switch filepath.Ext(name) {
		case ".xml":
			tried++
			sameXML(t, v, name, body)
		case ".json":
			if resource, err := fhir.ParseJSON(body); err == nil && resource.Get("resourceType") != nil {
				tried++
				sameJSON(t, v, name, resource)
			}
		}
		return nil
	})
	if err != nil || tried < 250 {
		t.Fatalf("%d examples, %v", tried, err)
	}
}

func sameXML(t *testing.T, v Version, name string, body []byte) {
	t.Helper()
	resource, err := v.Parse(body)
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return
	}
	written, err := v.Write(resource)
	if err != nil || !slices.Equal(tokens(t, written), tokens(t, body)) {
		t.Errorf("%s: written otherwise, %v", name, err)
	}
}

func sameJSON(t *testing.T, v Version, name string, resource *fhir.Value) {
	t.Helper()
	written, err := v.Write(resource)
	if refused, ok := err.(*fhir.SyntaxError); ok && notFHIR(refused.Path) || strings.HasSuffix(name, "hydrated-signal.json") { // has an entry of no type
		return
	}
	read, failed := v.Parse(written)
	if err != nil || failed != nil {
		t.Errorf("%s: %v, %v", name, err, failed)
		return
	}
	again, err := v.Write(read)
	if err != nil || !bytes.Equal(written, again) || !fhir.Equal(strict(resource), strict(read)) {
		t.Errorf("%s: comes back otherwise, %v", name, err)
	}
}

// strict removes empty strings and unwraps one-item lists, because some examples omit the brackets.
func strict(v *fhir.Value) *fhir.Value {
	if v.Kind == fhir.KindArray && len(v.Items) == 1 {
		return strict(v.Items[0])
	}
	c := &fhir.Value{Kind: v.Kind, Text: v.Text}
	for _, item := range v.Items {
		c.Items = append(c.Items, strict(item))
	}
	for _, p := range v.Properties {
		if p.Value.Kind != fhir.KindString || p.Value.Text != "" {
			c.Properties = append(c.Properties, fhir.Property{Name: p.Name, Value: strict(p.Value)})
		}
	}
	return c
}

// tokens returns a document's elements and attributes, in order.
func tokens(t *testing.T, document []byte) (all []string) {
	t.Helper()
	for d := xml.NewDecoder(bytes.NewReader(document)); ; {
		token, err := d.Token()
		if token == nil {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		switch token := token.(type) {
		case xml.StartElement:
			attributes := []string{}
			for _, a := range token.Attr {
				if !isDeclaration(a) && a.Name.Space != schemaSpace {
					attributes = append(attributes, fmt.Sprint(a))
				}
			}
			slices.Sort(attributes)
			all = append(all, fmt.Sprint(token.Name, attributes))
		case xml.EndElement:
			all = append(all, "/"+token.Name.Local)
		case xml.CharData:
			if text := bytes.TrimSpace(token); len(text) > 0 {
				all = append(all, string(text))
			}
		}
	}
}
