package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	// maxResponseBytes is the size of the largest decompressed chunk that a mailbox returns.
	maxResponseBytes = 512 << 20
	// maxPreallocation limits the memory that a Content-Length reserves before the body arrives.
	maxPreallocation = 1 << 20
)

var errResponseTooLarge = errors.New("the response is over 512 MiB")

// exchange is one HTTP request with its response. Other goroutines may read its progress while it runs.
type exchange struct {
	endpoint string
	req      Request
	timeout  time.Duration
	class    requestClass
	// singleUse forbids net/http to send the request again by itself.
	singleUse bool

	// sentAt is when the request got a connection. While it is nil, the server cannot have received the request.
	sentAt atomic.Pointer[time.Time]
	// received counts the bytes of the response body.
	received atomic.Int64
}

func (x *exchange) sent() bool { return x.sentAt.Load() != nil }

// mayRetry reports whether another attempt is safe if this one gets no response.
func (x *exchange) mayRetry() bool { return x.req.repeatable() || !x.sent() }

// send makes the request and reads its response.
func (p *pool) send(ctx context.Context, x *exchange) (_ *Response, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	start := time.Now()
	if deadline, ok := ctx.Deadline(); !ok || deadline.Sub(start) > x.timeout {
		var stop func()
		ctx, stop = p.withAttemptTimer(ctx, x)
		defer stop()
		defer func() {
			if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
				err = context.DeadlineExceeded
			}
		}()
	}
	if x.class != classShort {
		ctx = context.WithValue(ctx, requestClassKey{}, x.class)
	}
	var traced atomic.Bool
	out, err := x.newRequest(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { traced.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { x.sentAt.Store(new(time.Now())) },
	}))
	if err != nil {
		return nil, errors.Join(ErrInvalid, err)
	}
	resp, err := p.roundTripper.RoundTrip(out)
	// A wrapper that hides the connection may have sent the request in another way.
	if err == nil || p.config.WrapTransport != nil && !traced.Load() {
		x.sentAt.CompareAndSwap(nil, &start)
	}
	if err != nil {
		return nil, err
	}
	return x.readResponse(resp)
}

func (x *exchange) newRequest(ctx context.Context) (*http.Request, error) {
	out, err := http.NewRequestWithContext(ctx, x.req.Method, x.endpoint, bytes.NewReader(x.req.Body))
	if err != nil {
		return nil, err
	}
	out.URL.Path, out.URL.RawQuery, out.Header = out.URL.Path+x.req.Path, x.req.Query.Encode(), x.req.Header
	if x.singleUse {
		// When a reused connection breaks, net/http repeats a GET or a HEAD unless it has a body that cannot be rewound.
		// An empty body adds no header to the request.
		out.GetBody = nil
		if len(x.req.Body) == 0 && (out.Method == http.MethodGet || out.Method == http.MethodHead) {
			out.Body = io.NopCloser(bytes.NewReader(nil))
			out.TransferEncoding = []string{"identity"} // saves the goroutine with which net/http would probe the body
		}
	}
	return out, nil
}

func (x *exchange) readResponse(resp *http.Response) (*Response, error) {
	if resp.Body == nil { // from a test double
		resp.Body = http.NoBody
	}
	defer resp.Body.Close()
	body := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), maxPreallocation)+bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(countingReader{resp.Body, &x.received}, maxResponseBytes+1))
	if body.Len() > maxResponseBytes {
		err = errResponseTooLarge
	}
	return &Response{Status: resp.StatusCode, Header: resp.Header, Body: body.Bytes()}, err
}

// countingReader adds the bytes that it reads to count.
type countingReader struct {
	reader io.Reader
	count  *atomic.Int64
}

// Read implements io.Reader.
func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.reader.Read(p)
	r.count.Add(int64(n))
	return n, err
}
