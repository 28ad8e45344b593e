package audit

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
)

// An export has one AuditEvent per line, each with an extension that hash-chains it to the earlier lines. The last line
// is a Provenance with the event count, signed with the exporting node's key.
const (
	chainURL  = "urn:vertebra:audit-chain"
	chainHead = `,"extension":[{"url":"` + chainURL + `","valueString":"`
	chainTail = `"}]}`
	chainSize = len(chainHead) + 2*linkBytes + len(chainTail)
	// maxLine bounds a line of an export.
	maxLine = 1 << 20
)

// ExportWriter writes a signed export. It is not safe for concurrent use.
type ExportWriter struct {
	w     io.Writer
	last  link
	line  []byte
	count uint64
}

// NewExportWriter returns an ExportWriter for w, which should be buffered.
func NewExportWriter(w io.Writer) *ExportWriter { return &ExportWriter{w: w} }

// Write writes one record.
func (x *ExportWriter) Write(r *Record) (err error) {
	if x.line, err = AppendEvent(x.line[:0], r); err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	x.last = linkOf(x.last, x.line)
	x.count++
	x.line = x.line[:len(x.line)-1] // chainTail restores the closing brace
	x.line = append(x.line, chainHead...)
	x.line = hex.AppendEncode(x.line, x.last[:])
	x.line = append(append(x.line, chainTail...), '\n')
	_, err = x.w.Write(x.line)
	return err
}

// provenance is an export's last line.
type provenance struct {
	ResourceType string      `json:"resourceType"`
	Recorded     string      `json:"recorded"`
	Agent        []agentOf   `json:"agent"`
	Signature    []signature `json:"signature"`
	Extension    []extension `json:"extension"`
}

type agentOf struct {
	Who reference `json:"who"`
}

type signature struct {
	When string    `json:"when"`
	Who  reference `json:"who"`
	Data string    `json:"data"`
}

type extension struct {
	URL         string `json:"url"`
	ValueString string `json:"valueString"`
}

const (
	countURL = "urn:vertebra:audit-count"
	keyURL   = "urn:vertebra:audit-key"
)

// Close writes the last line. recorded is an instant in FHIR's form.
func (x *ExportWriter) Close(l *Log, recorded string) error {
	who := reference{Display: l.Name()}
	count := strconv.FormatUint(x.count, 10)
	signed := sign(l.key, signsExport, []byte(l.Name()), []byte(recorded), []byte(count), x.last[:])
	text, err := json.Marshal(provenance{
		ResourceType: "Provenance", Recorded: recorded, Agent: []agentOf{{who}},
		Signature: []signature{{recorded, who, base64.StdEncoding.EncodeToString(signed)}},
		Extension: []extension{
			{chainURL, hex.EncodeToString(x.last[:])}, {countURL, count}, {keyURL, hex.EncodeToString(l.Key())},
		},
	})
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	_, err = x.w.Write(append(text, '\n'))
	return err
}

// VerifyExport checks that no line of an export was changed, added, removed or moved. key is the exporting node's
// public key. If it is nil, the key in the export is trusted. The Number of a finding is a line number.
func VerifyExport(r io.Reader, key ed25519.PublicKey) (Report, error) {
	report := Report{Key: key, First: 1}
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	v := &exportVerifier{Report: &report}
	for lines.Scan() {
		v.line(lines.Bytes())
	}
	if !v.ended {
		v.found("the export is truncated: its last line is missing")
	}
	report.Last = v.number
	return report, lines.Err()
}

type exportVerifier struct {
	*Report
	last   link
	number uint64
	ended  bool
}

func (v *exportVerifier) found(what string) {
	if len(v.Findings) < maxFindings {
		v.Findings = append(v.Findings, Finding{Number: v.number, What: what})
	}
}

func (v *exportVerifier) line(text []byte) {
	v.number++
	if v.ended {
		v.found("the line follows the signature")
		return
	}
	if bytes.HasPrefix(text, []byte(`{"resourceType":"Provenance"`)) {
		v.ended = true
		v.close(text)
		return
	}
	at := len(text) - chainSize
	var stored link
	if at < 1 || !bytes.HasPrefix(text[at:], []byte(chainHead)) || !bytes.HasSuffix(text, []byte(chainTail)) {
		v.found("the line has no chain hash")
		return
	}
	if _, err := hex.Decode(stored[:], text[at+len(chainHead):len(text)-len(chainTail)]); err != nil {
		v.found("the line's chain hash is malformed")
		return
	}
	whole := append(bytes.Clone(text[:at]), '}')
	if linkOf(v.last, whole) != stored {
		v.found("the line was changed, or does not follow the previous line")
	}
	v.last = stored
	v.Accesses++
}

// close checks the last line.
func (v *exportVerifier) close(text []byte) {
	var p provenance
	if err := json.Unmarshal(text, &p); err != nil || len(p.Agent) != 1 || len(p.Signature) != 1 || len(p.Extension) != 3 {
		v.found("the last line is not a valid signature record")
		return
	}
	v.Log = p.Agent[0].Who.Display
	own, _ := hex.DecodeString(p.Extension[2].ValueString) // an invalid key fails verification below
	if v.Key == nil {
		v.Key = own
	}
	signed, _ := base64.StdEncoding.DecodeString(p.Signature[0].Data)
	count := strconv.FormatUint(v.Accesses, 10)
	switch {
	case p.Extension[0].ValueString != hex.EncodeToString(v.last[:]) || p.Extension[1].ValueString != count:
		v.found("the signed count or hash does not match: lines are missing or were added")
	case !bytes.Equal(own, v.Key):
		v.found("the export is signed with another key")
	case !isSigned(v.Key, signed, signsExport, []byte(v.Log), []byte(p.Recorded), []byte(count), v.last[:]):
		v.found("the signature is wrong")
	default:
		v.Closed = true
	}
}
