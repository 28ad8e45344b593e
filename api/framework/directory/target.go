package directory

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"
)

// CanonicalURL replaces the scheme ssp, which pointers may use, with https.
func CanonicalURL(text string) string {
	if rest, ok := strings.CutPrefix(text, "ssp://"); ok {
		return "https://" + rest
	}
	return text
}

// ResolveTarget returns the URL to request for a target, and reports whether the target is under a registered address:
// it has the same scheme, host and port, and its path is that of the address or continues it after a slash.
//
// The result takes its scheme and host from the address, so no way of writing a target can lead to another server. Its
// path is in the field Opaque, which net/http sends without encoding it again.
func ResolveTarget(address, target string) (*url.URL, bool) {
	base, baseOK := parseTarget(address)
	u, ok := parseTarget(target)
	if !baseOK || !ok || u.Scheme != base.Scheme || !strings.EqualFold(u.Hostname(), base.Hostname()) ||
		Port(u) != Port(base) || !strings.HasPrefix(u.Opaque+"/", strings.TrimSuffix(base.Opaque, "/")+"/") {
		return nil, false
	}
	u.Host = base.Host
	return u, true
}

// Port returns the port of an http or https URL.
func Port(u *url.URL) string {
	switch {
	case u.Port() != "":
		return u.Port()
	case u.Scheme == "http":
		return "80"
	}
	return "443"
}

// parseTarget parses an http or https URL, drops its fragment, and rejects any that a server might resolve to another
// path than the one that it appears to have.
func parseTarget(text string) (*url.URL, bool) {
	if strings.ContainsFunc(text, func(r rune) bool { return r == '\\' || unicode.IsControl(r) }) {
		return nil, false
	}
	text, _, _ = strings.Cut(escapeNonASCII(CanonicalURL(text)), "#")
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.User != nil ||
		u.Hostname() == "" || escapeNonASCII(u.Host) != u.Host {
		return nil, false
	}
	location, _, _ := strings.Cut(text[len(u.Scheme+"://"):], "?")
	_, path, _ := strings.Cut(location, "/")
	if strings.HasPrefix(path, "/") || mayTraverse(path) { // two leading slashes would name a host
		return nil, false
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Opaque: "/" + path, RawQuery: u.RawQuery, ForceQuery: u.ForceQuery}, true
}

// escapeNonASCII percent-encodes spaces and non-ASCII bytes, which a pointer's URL may have but a request line may not.
func escapeNonASCII(text string) string {
	escaped := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if c == ' ' || c > '~' {
			escaped = fmt.Appendf(escaped, "%%%02X", c)
		} else {
			escaped = append(escaped, c)
		}
	}
	return string(escaped)
}

// maxDecodings is the number of layers of percent-encoding that a path may have.
const maxDecodings = 4

// mayTraverse reports whether a path has a backslash, a zero byte or a dot segment in any layer of its encoding. Some
// servers decode twice, and some ignore spaces and parameters after a segment.
func mayTraverse(path string) bool {
	for range maxDecodings + 1 {
		for segment := range strings.SplitSeq(path, "/") {
			name, _, _ := strings.Cut(segment, ";")
			if name = strings.TrimSpace(name); name == "." || name == ".." || strings.ContainsAny(segment, "\\\x00") {
				return true
			}
		}
		decoded := Unescape(path)
		if decoded == path {
			return false
		}
		path = decoded
	}
	return true
}

// Unescape decodes one layer of percent-encoding as a lenient server would: it keeps a malformed escape as it is.
func Unescape(text string) string {
	decoded := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) {
			if one, err := url.PathUnescape(text[i : i+3]); err == nil {
				c, i = one[0], i+2
			}
		}
		decoded = append(decoded, c)
	}
	return string(decoded)
}
