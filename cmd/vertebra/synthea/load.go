package synthea

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/load"
	"vertebra/api/services/demographics"
	"vertebra/cmd/vertebra/peoplefile"
)

// A batch is sent when it reaches either limit. A submission's report can list every line of a batch.
const (
	batchLines = 4096
	batchBytes = 4 << 20
)

// Sender stores lines of NDJSON. It returns the reason for each rejected line, by its number from 1.
type Sender func(ctx context.Context, lines []byte) (rejected map[int64]string, err error)

// Target receives the converted resources. Load takes patients and vaccinations, and Submit takes activity.
type Target struct{ Load, Submit Sender }

// origin identifies a resource in the folder.
type origin struct {
	file     string
	line     int64
	kind, id string
}

// batch holds converted resources that have not been sent.
type batch struct {
	send    Sender
	lines   []byte
	origins []origin
}

type loader struct {
	folder             fs.FS
	patients           patients
	loads, submissions batch
	report             Report
}

// Load loads the JSON and NDJSON files in a folder and its subfolders.
func Load(ctx context.Context, folder fs.FS, target Target) (Report, error) {
	l := loader{
		folder: folder, patients: patients{}, report: Report{counts: map[string]*count{}},
		loads: batch{send: target.Load}, submissions: batch{send: target.Submit},
	}
	if err := l.pass(ctx, l.addPatient); err != nil {
		return Report{}, err
	}
	if l.report.counts["Patient"] == nil {
		return Report{}, errors.New("no .json or .ndjson file in the folder has a FHIR Patient")
	}
	err := l.pass(ctx, l.addRecord)
	return l.report, err
}

// pass calls add for every resource, and sends the batches that it fills. An error from add skips the resource.
func (l *loader) pass(ctx context.Context, add func(origin, load.Record) error) error {
	root := "."
	if info, err := fs.Stat(l.folder, "fhir"); err == nil && info.IsDir() {
		root = "fhir" // its siblings have the same patients in other formats
	}
	err := fs.WalkDir(l.folder, root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !isDataFile(entry.Name()) {
			return err
		}
		return l.readFile(ctx, name, add)
	})
	if err != nil {
		return err
	}
	return l.flush(ctx, 1)
}

func isDataFile(name string) bool {
	extension := path.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz"))
	return !strings.HasPrefix(name, ".") && (extension == ".json" || extension == ".ndjson")
}

func (l *loader) readFile(ctx context.Context, name string, add func(origin, load.Record) error) error {
	file, err := l.folder.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	for record, err := range peoplefile.Resources(file) {
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		from := origin{name, record.Line, record.Type, gjson.GetBytes(record.Text, "id").Str}
		if err := add(from, record.Record); err != nil {
			l.report.skip(from, err)
		}
		if err := l.flush(ctx, batchLines); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) addPatient(from origin, record load.Record) (err error) {
	if from.kind != "Patient" {
		return nil
	}
	if record.Text, _, err = demographics.WithTestNumber(record.Text); err != nil {
		return err
	}
	resource, err := parse(record)
	if err != nil {
		return err
	}
	if err := l.patients.add(from.id, resource); err != nil {
		return err
	}
	l.loads.add(from, resource)
	return nil
}

func (l *loader) addRecord(from origin, record load.Record) error {
	convert, into := l.patients.activity, &l.submissions
	switch from.kind {
	case "Patient":
		return nil
	case "Encounter", "Condition", "Procedure", "Observation":
	case "Immunization":
		convert, into = l.patients.vaccination, &l.loads
	case "":
		return errors.New("it is not a FHIR resource")
	default:
		return errUnsupported
	}
	resource, err := parse(record)
	if err != nil {
		return err
	}
	if from.id == "" {
		return errors.New("it has no id")
	}
	if resource, err = convert(resource); err != nil {
		return err
	}
	into.add(from, resource)
	return nil
}

func parse(record load.Record) (*fhir.Value, error) {
	if record.Fault != "" {
		return nil, errors.New(record.Fault)
	}
	resource, err := fhir.ParseJSON(record.Text)
	if err != nil {
		return nil, errors.New("it is not valid JSON") // the parser's error may quote the file
	}
	return resource, nil
}

func (b *batch) add(from origin, resource *fhir.Value) {
	b.lines, b.origins = append(resource.AppendJSON(b.lines), '\n'), append(b.origins, from)
}

// flush sends each batch that has at least minLines lines or batchBytes bytes, and counts the results.
func (l *loader) flush(ctx context.Context, minLines int) error {
	for _, b := range []*batch{&l.loads, &l.submissions} {
		if len(b.origins) < minLines && len(b.lines) < batchBytes {
			continue
		}
		rejected, err := b.send(ctx, b.lines)
		if err != nil {
			return err
		}
		for i, from := range b.origins {
			if reason, found := rejected[int64(i+1)]; found {
				l.report.skip(from, errors.New(reason))
				if from.kind == "Patient" {
					l.patients[from.id] = patient{}
				}
				continue
			}
			l.report.countOf(from.kind).loaded++
			if from.kind == "Patient" && l.report.FirstPatient == "" {
				l.report.FirstPatient = l.patients[from.id].number
			}
		}
		b.lines, b.origins = nil, nil
	}
	return ctx.Err()
}
