package mailboxes

import (
	"cmp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Header names, in the canonical form of net/http.
const (
	HeaderTo         = "Mex-To"
	HeaderFrom       = "Mex-From"
	HeaderWorkflow   = "Mex-Workflowid"
	HeaderLocalID    = "Mex-Localid"
	HeaderSubject    = "Mex-Subject"
	HeaderFileName   = "Mex-Filename"
	HeaderPartnerID  = "Mex-Partnerid"
	HeaderChecksum   = "Mex-Content-Checksum"
	HeaderEncrypted  = "Mex-Content-Encrypted"
	HeaderCompressed = "Mex-Content-Compressed"
	HeaderChunkRange = "Mex-Chunk-Range"
	HeaderType       = "Mex-Messagetype"
	HeaderWholeType  = "Mex-Content-Type"
	headerPrefix     = "Mex-"
)

// maxHeader bounds one header of a message.
const maxHeader = 1000

// Headers holds a request's headers by canonical name.
type Headers map[string][]string

func (h Headers) get(name string) string {
	if values := h[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// CheckHeaders rejects Mex- headers that are too long, or contain control characters or links. It also rejects repeated
// ones, because a second recipient would silently get nothing.
func CheckHeaders(h Headers) error {
	for name, values := range h {
		if !strings.HasPrefix(name, headerPrefix) {
			continue
		}
		if len(values) > 1 {
			return malformedControl(strings.ToLower(name))
		}
		for _, value := range values {
			if len(value) > maxHeader {
				return headerTooLong(strings.ToLower(name))
			}
			isLink := strings.Contains(value, "://") || strings.Contains(strings.ToLower(value), "www.")
			if !utf8.ValidString(value) || strings.IndexFunc(value, unicode.IsControl) >= 0 || isLink {
				return malformedControl(strings.ToLower(name))
			}
		}
	}
	return nil
}

// ParseSend builds a message without an ID from the request's headers. It does not look up the recipient.
func ParseSend(sender string, h Headers) (Message, error) {
	if err := CheckHeaders(h); err != nil {
		return Message{}, err
	}
	m := Message{
		From: sender, To: h.get(HeaderTo), Workflow: h.get(HeaderWorkflow), Type: Data,
		LocalID: h.get(HeaderLocalID), Subject: h.get(HeaderSubject), FileName: h.get(HeaderFileName), PartnerID: h.get(HeaderPartnerID),
		Checksum: h.get(HeaderChecksum), Encrypted: h.get(HeaderEncrypted), Compressed: h.get(HeaderCompressed),
		ContentType: h.get("Content-Type"), Chunks: 1,
	}
	kind := h.get(HeaderType)
	switch from := h.get(HeaderFrom); {
	case m.To == "":
		return Message{}, missingRecipient()
	case m.Workflow == "":
		return Message{}, missingWorkflow()
	case from != "" && from != sender:
		return Message{}, fromMismatch()
	case kind != "" && !strings.EqualFold(kind, string(Data)):
		return Message{}, wrongType()
	case len(m.ContentType) > maxHeader:
		return Message{}, headerTooLong("content-type")
	case !utf8.ValidString(m.ContentType):
		return Message{}, malformedControl("content-type")
	case strings.IndexFunc(m.Checksum, isNoChecksum) >= 0:
		return Message{}, malformedControl(strings.ToLower(HeaderChecksum))
	}
	gzip, err := ParseEncoding(h)
	if err != nil {
		return Message{}, err
	}
	m.Gzip = gzip
	if chunks := h.get(HeaderChunkRange); chunks != "" {
		first, all, err := parseChunkRange(chunks)
		if err != nil || first != 1 {
			return Message{}, BadChunkRange()
		}
		m.Chunks = all
	}
	// A message with one chunk has only one content type.
	if whole := h.get(HeaderWholeType); whole != "" && m.Chunks == 1 {
		m.ContentType = whole
	} else {
		m.WholeType = whole
	}
	return m, nil
}

// isNoChecksum reports whether a character is invalid in a checksum.
func isNoChecksum(r rune) bool { return isNoAlphanumeric(r) && !strings.ContainsRune(" :-/", r) }

// ParseEncoding reports whether the content is compressed with gzip, and rejects other encodings.
func ParseEncoding(h Headers) (gzip bool, err error) {
	switch encoding := h.get("Content-Encoding"); {
	case encoding == "" || strings.EqualFold(encoding, "identity"):
		return false, nil
	case len(h["Content-Encoding"]) == 1 && (strings.EqualFold(encoding, "gzip") || strings.EqualFold(encoding, "x-gzip")):
		return true, nil
	}
	return false, BadEncoding()
}

// IsGzip reports whether content starts with a gzip header.
func IsGzip(begin []byte) bool {
	return len(begin) >= 3 && begin[0] == 0x1f && begin[1] == 0x8b && begin[2] == 8
}

// parseChunkRange parses "n:m", which means chunk n of m.
func parseChunkRange(s string) (n, of int, err error) {
	first, last, ok := strings.Cut(s, ":")
	n, fine := parseChunk(strings.TrimSpace(first))
	of, good := parseChunk(strings.TrimSpace(last))
	if !ok || !fine || !good || n > of {
		return 0, 0, BadChunkRange()
	}
	return n, of, nil
}

// parseChunk parses a chunk number from 1 to MaxChunks.
func parseChunk(s string) (int, bool) {
	if s == "" || len(s) > 4 || strings.Trim(s, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.Atoi(s)
	return n, err == nil && n >= 1 && n <= MaxChunks
}

// ParseChunk parses the chunk number in a path, and reports whether it is valid.
func ParseChunk(s string) (int, bool) { return parseChunk(s) }

// CheckChunk checks that the range header matches chunk n of the message.
func CheckChunk(m Message, n int, h Headers) error {
	of, all, err := parseChunkRange(h.get(HeaderChunkRange))
	if err != nil || of != n || all != m.Chunks {
		return BadChunkRange()
	}
	return nil
}

// Fields that have the same value for every message.
const (
	addressType    = "ALL"
	controlVersion = "1.0"
)

const httpTime = "Mon, 02 Jan 2006 15:04:05 GMT"

// fileName returns the sender's file name, or a default.
func (m Message) fileName() string { return cmp.Or(m.FileName, m.ID+".dat") }

// DownloadHeaders returns the response headers for chunk n of a message, counting from 1.
func DownloadHeaders(m Message, n int) map[string]string {
	all := map[string]string{
		HeaderFrom: m.From, HeaderTo: m.To, HeaderWorkflow: m.Workflow, "Mex-Messageid": m.ID, HeaderType: string(m.Type),
		HeaderLocalID: m.LocalID, HeaderSubject: m.Subject, HeaderFileName: m.fileName(), HeaderPartnerID: m.PartnerID,
		HeaderChecksum: m.Checksum, HeaderEncrypted: m.Encrypted, HeaderCompressed: m.Compressed,
		"Mex-Linkedmsgid": m.Linked, "Mex-Statuscode": m.StatusCode, "Mex-Statusdescription": m.StatusText,
		"Mex-Statustimestamp": stamp(m.Arrived), "Mex-Addresstype": addressType, "Mex-Version": controlVersion,
		HeaderChunkRange: strconv.Itoa(n) + ":" + strconv.Itoa(m.Chunks), "Mex-Total-Chunks": strconv.Itoa(m.Chunks),
		"Content-Type": cmp.Or(m.ContentType, "application/octet-stream"), HeaderWholeType: cmp.Or(m.WholeType, m.ContentType),
		"Last-Modified": time.UnixMicro(max(m.Sent, m.Arrived, m.Ended)).UTC().Format(httpTime),
	}
	if m.Type == Report {
		all["Mex-Statussuccess"], all["Mex-Statusevent"] = "ERROR", eventSend
	} else {
		all["Mex-Statussuccess"], all["Mex-Statusevent"] = "SUCCESS", eventTransfer
		all["Mex-Statuscode"], all["Mex-Statusdescription"] = "00", "Transferred to recipient mailbox"
	}
	for name, value := range all {
		if value == "" {
			delete(all, name)
		}
	}
	return all
}
