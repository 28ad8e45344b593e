package offline

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// RecordRule describes a type of line that adds to a patient's records.
type RecordRule struct {
	// Type is the line's resourceType. If Load is set, Service names the service that stores the line.
	Type, Service string
	// NumberPath is the gjson path of the patient's NHS number.
	NumberPath string
	// UniqueID is set if no two patients may have a line of this type with the same id.
	UniqueID bool
	// If set, Load parses a line. The default is the Load of the service's RecordKind.
	Load func(*service.Env, []byte) (service.LoadSpec, error)
}

// Line is a line that an engine can load.
type Line struct {
	// Subject is the patient. If set, Survivor is the NHS number into which the line merges them.
	Subject, Survivor record.Subject
	// If set, ID must not be that of any other patient's line. An engine cannot check that.
	ID string
	// Either seed is set, or text, which is validated only when it is loaded.
	seed Seed
	text []byte
}

// The first byte of an encoded Line.
const (
	seedLine = iota
	recordLine
)

// Append appends the encoding that [Engine.Load] accepts.
func (l Line) Append(b []byte) []byte {
	if l.seed != nil {
		return l.seed.Append(append(b, seedLine))
	}
	return append(record.AppendBytes(append(b, recordLine), l.Subject), l.text...)
}

// IsRecord reports whether an encoded Line is not a patient.
func IsRecord(encoded []byte) bool { return encoded[0] == recordLine }

// line returns the Line for a text of the rule's type. It parses all of it only if it finds no patient otherwise.
func (r RecordRule) line(env *service.Env, text []byte) (Line, error) {
	number, found := fhir.ParseNumber(gjson.GetBytes(text, r.NumberPath).Str)
	line := Line{Subject: record.Subject(number), text: text}
	if !found {
		spec, err := r.Load(env, text)
		if err != nil {
			return Line{}, err
		}
		line.Subject = spec.Subject
	}
	if r.UniqueID {
		line.ID = r.Type + "/" + strings.ToUpper(gjson.GetBytes(text, "id").Str)
	}
	return line, nil
}

// addRecordRules completes the rules with the declarations of their services.
func (e *Engine) addRecordRules(module service.Module) {
	for _, rule := range e.rules.Records {
		for _, t := range module.Records {
			i := slices.IndexFunc(t.Kinds, func(k service.RecordKind) bool { return k.Type == rule.Type && k.Load != nil })
			if i >= 0 {
				rule.Load = func(_ *service.Env, line []byte) (service.LoadSpec, error) { return t.Kinds[i].Load(line) }
			} else if module.Name != rule.Service {
				continue
			}
			e.records[rule.Type] = rule
			for _, table := range append([]record.Table{t.Table}, t.Auxiliary...) {
				e.clinical[table] = true
			}
		}
	}
}

// IsClinical reports whether a table holds the records of a RecordRule, which no duplicate check reads.
func (e *Engine) IsClinical(table record.Table) bool { return e.clinical[table] }

// loadRecord loads a line that is not a patient.
func (e *Engine) loadRecord(ctx context.Context, encoded []byte) *fhir.Issue {
	d := record.Decoder{Rest: encoded}
	subject := record.Subject(d.Bytes())
	text := bytes.Clone(d.Rest) // the records alias it
	return e.issueOf(service.RecoverPanic(func() error {
		spec, err := e.records[fhir.StringField(text, "resourceType")].Load(e.env, text)
		switch {
		case err != nil:
			return err
		case spec.Subject != subject: // the engine lacks that patient's records
			return issues.InvalidValue("the line names several patients", "subject")
		case spec.Rule == nil:
			_, err = spec.Do(ctx, loadCall{store: e.env.Store})
			return err
		}
		return e.update(subject, func(tx *txn.Tx) error {
			_, err := spec.Rule(tx)
			return err
		})
	}))
}

// loadCall has the methods of a service.Call that a load uses. Any other fails the line.
type loadCall struct {
	service.Call
	store service.Store
}

// Store implements service.Call.
func (c loadCall) Store() service.Store { return c.store }

// Request implements service.Call.
func (loadCall) Request() service.Request { return loadRequest{} }

// loadRequest is a request without an ID.
type loadRequest struct{ service.Request }

// ID implements service.Request.
func (loadRequest) ID([]byte) record.RequestID { return record.RequestID{} }
