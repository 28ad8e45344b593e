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

// Exchange is one call as the operations see it, over HTTP and gRPC alike:
// header values in, header values out. One goroutine uses it.
//
// Headers do not travel as grpc-gateway would have them travel, through metadata
// and back: two maps, a slice per value and a canonical name each way cost more
// than reading a person does.
type Exchange struct {
	carrier
	// method and path are what a request id is scoped by: over gRPC they are POST and the
	// full name of the method.
	method, path string
	// status is the HTTP status of a good answer; 0 means 200.
	status int
	// failed is the failure that was answered with, for the metrics; nil when good.
	failed *Failure
	// sent is the operation's body; nil before the request has come to one.
	sent *httpbody.HttpBody
	// tls is the connection of an HTTP request; nil without TLS.
	tls *tls.ConnectionState
	// writes: the call may have changed something, so that its answer is not refused for want of room. held is
	// what the answer takes of that.
	writes bool
	held   *answer
	// object is what an operator's call is about, where neither its path nor a person says so.
	object string
	// reason is what the service says that the call was for, in place of what the client says.
	reason string
	account
}

// carrier moves header values. Names are compared whatever their case.
type carrier interface {
	// values returns what a request header was sent with, a value for each time.
	values(name string) []string
	// answer sets a header of the answer.
	answer(name, value string)
}

type exchangeKey struct{}

func withExchange(ctx context.Context, x *Exchange) context.Context {
	return context.WithValue(ctx, exchangeKey{}, x)
}

// exchangeOf returns the exchange that was made when the call came in, or makes one: for a stream,
// and for what goes wrong before.
func exchangeOf(ctx context.Context) *Exchange {
	if x, ok := ctx.Value(exchangeKey{}).(*Exchange); ok {
		return x
	}
	method, _ := grpc.Method(ctx)
	// The metadata as receipts noted it: gRPC itself copies it at each request for it, which takes two microseconds of a call.
	// It is not written to.
	in, ok := ctx.Value(sentKey{}).(metadata.MD)
	if !ok { // a server that GRPCServer did not make
		in, _ = metadata.FromIncomingContext(ctx)
	}
	return &Exchange{carrier: metadataCarrier{ctx, in}, method: http.MethodPost, path: method}
}

type sentKey struct{}

type httpCarrier struct{ in, out http.Header }

func (c httpCarrier) values(name string) []string { return c.in[http.CanonicalHeaderKey(name)] }

func (c httpCarrier) answer(name, value string) { c.out.Set(name, value) }

// metadataCarrier reads the metadata of a gRPC call. What it sets is sent with
// the answer; outside of a call, as in a test, it goes nowhere.
type metadataCarrier struct {
	ctx context.Context
	in  metadata.MD
}

func (c metadataCarrier) values(name string) []string {
	if name == headerContentType {
		return nil // gRPC has one of its own there: what a body is, the body says
	}
	var lower [64]byte // a string for each look-up would be a fiftieth of a read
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

func (c metadataCarrier) answer(name, value string) {
	_ = grpc.SetHeader(c.ctx, metadata.Pairs(name, value)) // fails only when headers were sent: then nobody waits for them
}

// silence is the carrier of an operation within a batch, which has no headers.
type silence struct{}

func (silence) values(string) []string { return nil }
func (silence) answer(string, string)  {}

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

// said is what the form of an answer may depend on.
func (x *Exchange) said() service.RequestInfo {
	return service.RequestInfo{Header: x.values, Query: x.query, Body: x.sent}
}

// header returns the first value of a request header, or "".
func (x *Exchange) header(name string) string {
	value, _ := x.lookup(name)
	return value
}

// certificate names the certificate that the client showed, by its hash as tokens have it
// (x5t#S256 of RFC 8705); "" for one that showed none.
func (x *Exchange) certificate() string {
	x = x.sentWith()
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

// mirror repeats the request's ids on the answer, as sent, valid or not
// (contract 1.2); what was not sent is not invented.
func (x *Exchange) mirror() {
	for _, name := range [...]string{headerRequestID, headerCorrelationID} {
		if value := x.header(name); value != "" {
			x.answer(name, value)
		}
	}
}

// The headers of the edge, in the form that net/http keeps them in, so that a
// look-up allocates nothing.
const (
	headerRequestID     = "X-Request-Id"
	headerCorrelationID = "X-Correlation-Id"
	headerSyncWait      = "X-Sync-Wait"
	headerPosition      = "Vertebra-Position"
	headerCacheControl  = "Cache-Control"
	headerContentType   = "Content-Type"
	headerIfMatch       = "If-Match"
	headerSessionURID   = "Nhsd-Session-Urid"
)

// maxObject bounds what a line of the access log says of an operator's call.
const maxObject = 1000
