package unary

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	binarySuffix  = "-bin"
	detailsHeader = "grpc-status-details-bin"
)

// request is the parsed header block of a call.
type request struct {
	path        string
	contentType string
	timeout     time.Duration // 0: none
	metadata    metadata.MD
}

// parseRequest parses the header blocks that ordinary clients send. It returns false for any other, which gRPC then
// accepts or rejects.
func parseRequest(fields []hpack.HeaderField) (r request, ok bool) {
	r.metadata = make(metadata.MD, max(0, len(fields)-4))
	values := make([]string, len(fields))
	const pseudoFields = 4
	var seen [pseudoFields]bool
	for i, f := range fields {
		if !httpguts.ValidHeaderFieldValue(f.Value) || f.IsPseudo() != (i < pseudoFields) {
			return r, false
		}
		ok, kept := true, false
		switch f.Name {
		case ":method":
			seen[0], ok = true, f.Value == "POST"
		case ":scheme":
			seen[1] = true
		case ":path":
			seen[2], r.path = true, f.Value
		case ":authority":
			seen[3], kept = true, true
		case "content-type":
			ok = r.contentType == "" && (f.Value == "application/grpc" || f.Value == "application/grpc+proto")
			r.contentType, kept = f.Value, true
		case "grpc-timeout":
			r.timeout, ok = parseTimeout(f.Value)
		case "grpc-encoding":
			ok = f.Value == "identity"
		case "te":
		case "user-agent":
			kept = true
		case "connection", "host":
			ok = false
		default:
			ok, kept = !reserved(f.Name) && validName(f.Name), true
			if ok && strings.HasSuffix(f.Name, binarySuffix) {
				f.Value, ok = decodeBinary(f.Value)
			}
		}
		if !ok {
			return r, false
		}
		if !kept {
			continue
		}
		if earlier := r.metadata[f.Name]; earlier != nil {
			r.metadata[f.Name] = append(earlier, f.Value)
		} else {
			values[i] = f.Value
			r.metadata[f.Name] = values[i : i+1 : i+1]
		}
	}
	return r, seen == [pseudoFields]bool{true, true, true, true} && r.contentType != ""
}

// validName reports whether HTTP/2 allows a regular field to have the name.
func validName(name string) bool {
	return httpguts.ValidHeaderFieldName(name) && strings.ToLower(name) == name
}

// reserved reports whether a name belongs to the protocol, and not to a call's metadata.
func reserved(name string) bool {
	switch name {
	case "content-type", "user-agent", "te", "grpc-message-type", "grpc-encoding", "grpc-message", "grpc-status", "grpc-timeout":
		return true
	}
	return strings.HasPrefix(name, ":")
}

// parseTimeout parses a grpc-timeout value: up to eight digits and a unit. It returns false for zero or on overflow.
func parseTimeout(text string) (time.Duration, bool) {
	if len(text) < 2 || len(text) > 9 {
		return 0, false
	}
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 32)
	i := strings.IndexByte("numSMH", text[len(text)-1])
	if err != nil || i < 0 || n == 0 {
		return 0, false
	}
	unit := [...]time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour}[i]
	return time.Duration(n) * unit, time.Duration(n) <= math.MaxInt64/unit
}

func decodeBinary(text string) (string, bool) {
	encoding := base64.RawStdEncoding
	if len(text)%4 == 0 {
		encoding = base64.StdEncoding
	}
	value, err := encoding.DecodeString(text)
	return string(value), err == nil
}

// block is a response header block. It must not use the HPACK dynamic table, which gRPC owns. hpack.Encoder can avoid
// the table only by making the client clear it.
type block struct {
	encoded []byte
	size    int64 // as defined for SETTINGS_MAX_HEADER_LIST_SIZE
}

// field adds a literal field without indexing (RFC 7541, 6.2.2).
func (b block) field(name, value string) block {
	b.encoded = appendString(appendString(append(b.encoded, 0), name), value)
	b.size += int64(hpack.HeaderField{Name: name, Value: value}.Size())
	return b
}

func appendString(b []byte, s string) []byte {
	const prefix = 1<<7 - 1
	if len(s) < prefix {
		return append(append(b, byte(len(s))), s...)
	}
	return append(binary.AppendUvarint(append(b, prefix), uint64(len(s)-prefix)), s...)
}

// response adds the status and content type, using the HPACK static table.
func (b block) response(contentType string) block {
	const status200, contentTypeName = "\x88", "\x0f\x10"
	b.encoded = appendString(append(b.encoded, status200+contentTypeName...), contentType)
	b.size += int64(hpack.HeaderField{Name: ":status", Value: "200"}.Size() + hpack.HeaderField{Name: "content-type", Value: contentType}.Size())
	return b
}

func (b block) metadata(md metadata.MD) block {
	for name, values := range md {
		if reserved(name) {
			continue
		}
		for _, value := range values {
			if strings.HasSuffix(name, binarySuffix) {
				value = base64.RawStdEncoding.EncodeToString([]byte(value))
			}
			b = b.field(name, value)
		}
	}
	return b
}

// status adds the trailers. The status's details replace any in trailer.
func (b block) status(s *status.Status, trailer metadata.MD) block {
	b = b.field("grpc-status", strconv.Itoa(int(s.Code())))
	if s.Message() != "" {
		b = b.field("grpc-message", percentEncode(s.Message()))
	}
	if p := s.Proto(); len(p.GetDetails()) > 0 {
		delete(trailer, detailsHeader)
		if details, err := proto.Marshal(p); err == nil { // on error, still send the code and message
			b = b.field(detailsHeader, base64.RawStdEncoding.EncodeToString(details))
		}
	}
	return b.metadata(trailer)
}

// percentEncode escapes all but printable ASCII. Bytes that are no UTF-8 become U+FFFD.
func percentEncode(text string) string {
	const digits = "0123456789ABCDEF"
	encoded := make([]byte, 0, len(text))
	for _, c := range []byte(string([]rune(text))) {
		if c < ' ' || c > '~' || c == '%' {
			encoded = append(encoded, '%', digits[c>>4], digits[c&15])
		} else {
			encoded = append(encoded, c)
		}
	}
	return string(encoded)
}
