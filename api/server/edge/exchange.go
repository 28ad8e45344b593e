package edge

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"net/http"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"vertebra/api/framework/service"
)

// Exchange holds the headers and state of one request, for both HTTP and gRPC. It is not safe for concurrent use.
//
// Headers bypass grpc-gateway, whose conversion to metadata and back costs more than reading a patient.
type Exchange struct {
	carrier
	// method and path scope the request ID. For gRPC they are POST and the full method name.
	method, path string
	// status is the HTTP status of a successful response; 0 means 200.
	status int
	// failed is the error response, if any.
	failed *Failure
	// detached is set once the service has returned the admission permit, in order to wait for another server.
	detached bool
	// sent is the body, once the request has reached an operation.
	sent *httpbody.HttpBody
	// tls is the connection of an HTTP request; nil without TLS.
	tls *tls.ConnectionState
	// writes is set if the request may have changed data, so that its response must be sent even if memory is short.
	// held tracks the response's memory.
	writes bool
	memory *responseMemory
	// building tracks a large response until its handler returns.
	building building
	// object is the target of an admin request, if neither its path nor a patient identifies it.
	object string
	// If set, reason replaces the client's stated purpose in the audit entry.
	reason string
	auditState
}

// carrier reads and writes headers. Names are case-insensitive.
type carrier interface {
	// values returns all values of a request header.
	values(name string) []string
	// setHeader sets a response header.
	setHeader(name, value string)
}

type exchangeKey struct{}

func withExchange(ctx context.Context, x *Exchange) context.Context {
	return context.WithValue(ctx, exchangeKey{}, x)
}

// exchangeOf returns the request's exchange. If ctx has none, as for a stream, it creates one from the gRPC metadata.
func exchangeOf(ctx context.Context) *Exchange {
	if x, ok := ctx.Value(exchangeKey{}).(*Exchange); ok {
		return x
	}
	method, _ := grpc.Method(ctx)
	// Prefer the saved, read-only metadata: gRPC copies it on every access, which takes two microseconds.
	in, ok := ctx.Value(sentKey{}).(metadata.MD)
	if !ok { // the server does not come from GRPCServer
		in, _ = metadata.FromIncomingContext(ctx)
	}
	return &Exchange{carrier: metadataCarrier{ctx, in}, method: http.MethodPost, path: method}
}

type sentKey struct{}

type httpCarrier struct{ in, out http.Header }

// values avoids http.CanonicalHeaderKey, which allocates for names such as NHSD-Session-URID.
func (c httpCarrier) values(name string) []string {
	var key [64]byte
	if len(name) > len(key) {
		return c.in.Values(name)
	}
	startsWord := true
	for i := range len(name) {
		b := name[i]
		if startsWord && 'a' <= b && b <= 'z' || !startsWord && 'A' <= b && b <= 'Z' {
			b ^= 'a' - 'A'
		}
		key[i] = b
		startsWord = b == '-'
	}
	return c.in[string(key[:len(name)])]
}

func (c httpCarrier) setHeader(name, value string) { c.out.Set(name, value) }

// metadataCarrier reads and writes gRPC metadata. Outside a gRPC call, writes are discarded.
type metadataCarrier struct {
	ctx context.Context
	in  metadata.MD
}

func (c metadataCarrier) values(name string) []string {
	if name == headerContentType {
		return nil // this would be gRPC's type; the body carries its own
	}
	var lower [64]byte // avoids an allocation for each lookup
	if len(name) > len(lower) {
		return c.in.Get(name)
	}
	for i := range len(name) {
		lower[i] = name[i]
		if 'A' <= name[i] && name[i] <= 'Z' {
			lower[i] |= 0x20
		}
	}
	return c.in[string(lower[:len(name)])]
}

func (c metadataCarrier) setHeader(name, value string) {
	_ = grpc.SetHeader(c.ctx, metadata.Pairs(name, value)) // fails only if the headers have been sent
}

// noHeaders is the carrier of an operation within a batch, which has no headers.
type noHeaders struct{}

func (noHeaders) values(string) []string   { return nil }
func (noHeaders) setHeader(string, string) {}

// lookup returns the first value of a request header and whether there is one. It is
// an access.Headers.
func (x *Exchange) lookup(name string) (value string, sent bool) { return lookIn(x.carrier, name) }

func lookIn(c carrier, name string) (value string, sent bool) {
	values := c.values(name)
	if len(values) == 0 {
		return "", false
	}
	return values[0], true
}

// requestInfo returns the parts of the request that can determine the response format.
func (x *Exchange) requestInfo() service.RequestInfo {
	return service.RequestInfo{Header: x.values, Query: x.query, Body: x.sent}
}

// header returns the first value of a request header, or "".
func (x *Exchange) header(name string) string {
	value, _ := x.lookup(name)
	return value
}

// certificate returns the thumbprint of the client's certificate (x5t#S256 in RFC 8705), or "".
func (x *Exchange) certificate() string {
	x = x.root()
	state := x.tls
	if over, ok := x.carrier.(metadataCarrier); ok {
		if p, ok := peer.FromContext(over.ctx); ok {
			if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
				state = &info.State
			}
		}
	}
	if state == nil || len(state.PeerCertificates) == 0 {
		return ""
	}
	sum := sha256.Sum256(state.PeerCertificates[0].Raw)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// echoIDs echoes the request and correlation IDs that the client sent, even invalid ones.
func (x *Exchange) echoIDs() {
	for _, name := range [...]string{headerRequestID, headerCorrelationID} {
		if value := x.header(name); value != "" {
			x.setHeader(name, value)
		}
	}
}

// Header names in canonical form, so that lookups do not allocate.
const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "X-Correlation-Id"
	headerSyncWait      = "X-Sync-Wait"
	headerPosition      = "Vertebra-Position"
	headerCacheControl  = "Cache-Control"
	headerMaxAge        = "Vertebra-Max-Age"
	headerVia           = "Via"
	headerContentType   = "Content-Type"
	headerIfMatch       = "If-Match"
	headerSessionURID   = "Nhsd-Session-Urid"
)

// maxObject limits the description of an admin request's target in the audit log.
const maxObject = 1000
