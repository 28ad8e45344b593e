package demographics

import (
	"io"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// HistoryWriter streams versions of a Patient as a FHIR history Bundle, in the order given. It does not redact them,
// and must be used only on the admin port.
type HistoryWriter struct {
	out    io.Writer
	links  string
	buffer []byte
	total  int64
}

// NewHistoryWriter returns a writer whose full URLs start with links.
func NewHistoryWriter(out io.Writer, links string) *HistoryWriter {
	return &HistoryWriter{out: out, links: links}
}

// Write adds a version.
func (h *HistoryWriter) Write(version *record.Record) error {
	b := append(h.buffer[:0], `,`...)
	if h.total == 0 {
		b = append(b[:0], historyHead+`,"entry":[`...)
	}
	b = append(b, `{"fullUrl":`...)
	b = fhir.AppendString(b, h.links+basePath+"/Patient/"+string(version.Key.Subject))
	status := "204" // a version that deleted the record has no resource
	if len(version.Body) > 0 {
		b = append(append(b, `,"resource":`...), version.Body...)
		status = "200"
	}
	b = append(b, `,"response":{"status":"`+status+`","etag":`...)
	b = fhir.AppendString(b, fhir.ETag(version.Version))
	b = append(b, `,"lastModified":"`...)
	b = fhir.AppendTimestamp(b, time.UnixMicro(version.Time))
	b = append(b, '"')
	if note := statusNote(version); note != "" {
		b = append(b, `,"outcome":{"resourceType":"OperationOutcome","issue":[{"severity":"information",`...)
		b = fhir.AppendString(append(b, `"code":"informational","diagnostics":`...), note)
		b = append(b, `}]}`...)
	}
	h.buffer = append(b, `}}`...)
	h.total++
	_, err := h.out.Write(h.buffer)
	return err
}

// statusNote says whether a version is merged or invalidated, which the Patient itself does not show. It returns "" for
// any other version.
func statusNote(version *record.Record) string {
	if len(version.Body) == 0 {
		return ""
	}
	access, err := people.AccessStatusOf(*version)
	switch into, merged := access.Status.Merge(); {
	case err != nil:
		return "The status of this version cannot be read"
	case access.Status.State == people.Invalidated:
		return "The NHS number is invalidated"
	case merged:
		return "Merged into " + string(into)
	}
	return ""
}

// Close writes the end of the Bundle, without which the output is invalid JSON.
func (h *HistoryWriter) Close() error {
	end := `],"total":`
	if h.total == 0 {
		end = historyHead + `,"total":`
	}
	_, err := h.out.Write(append(strconv.AppendInt([]byte(end), h.total, 10), '}'))
	return err
}

const historyHead = `{"resourceType":"Bundle","type":"history"`
