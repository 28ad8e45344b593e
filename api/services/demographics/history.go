package demographics

import (
	"io"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// HistoryWriter writes the kept versions of a person for an operator: a FHIR Bundle of type history,
// in the order in which they are given, newest first by convention. It keeps none of them. It is not
// part of the public interface, and the Patients are unfiltered: who may see it is the operators'
// access, never a caller's.
type HistoryWriter struct {
	out    io.Writer
	links  string
	buffer []byte
	total  int64
}

// NewHistoryWriter begins a Bundle.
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
	h.buffer = append(b, `"}}`...)
	h.total++
	_, err := h.out.Write(h.buffer)
	return err
}

// Close ends the Bundle. One without its end is not whole.
func (h *HistoryWriter) Close() error {
	end := `],"total":`
	if h.total == 0 {
		end = historyHead + `,"total":`
	}
	_, err := h.out.Write(append(strconv.AppendInt([]byte(end), h.total, 10), '}'))
	return err
}

const historyHead = `{"resourceType":"Bundle","type":"history"`
