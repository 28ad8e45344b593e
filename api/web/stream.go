package web

import (
	"cmp"
	"net/http"
	"time"
)

// Stream sends a GET request. If its status is 200, Stream calls begin with the response headers when the first byte of
// the body arrives. If begin returns true, the body goes to w as it arrives, and an aborted response aborts w too.
// Otherwise, or if there is no body, nothing is sent, and Stream returns the response as Do would.
func (c Client) Stream(w http.ResponseWriter, r Request, begin func(http.Header) bool) (resp Response, sent bool) {
	request, err := c.newRequest(c.Browser.Context(), r)
	if err != nil {
		return Response{Status: http.StatusBadRequest}, false
	}
	resp = Response{Header: http.Header{}, Curl: c.Curl(r)}
	began := time.Now()
	defer func() {
		if !sent && recover() != nil {
			resp.Cut, resp.Status = true, cmp.Or(resp.Status, http.StatusBadGateway)
		}
		resp.Took = time.Since(began)
	}()
	s := streamer{recorder{&resp}, w, begin, &sent}
	c.Handler.ServeHTTP(s, request)
	s.WriteHeader(http.StatusOK)
	return resp, sent
}

// streamer is the http.ResponseWriter of Stream.
type streamer struct {
	recorder
	browser http.ResponseWriter
	begin   func(http.Header) bool
	sent    *bool
}

// Write implements http.ResponseWriter.
func (s streamer) Write(b []byte) (int, error) {
	s.WriteHeader(http.StatusOK)
	isFirst := !*s.sent && !s.resp.Cut && len(s.resp.Body) == 0 && len(b) > 0
	if isFirst && s.resp.Status == http.StatusOK {
		*s.sent = s.begin(s.resp.Header)
	}
	if *s.sent {
		return s.browser.Write(b)
	}
	return s.recorder.Write(b)
}

// FlushError is for http.ResponseController.
func (s streamer) FlushError() error {
	if !*s.sent {
		return nil
	}
	return http.NewResponseController(s.browser).Flush()
}

// Unwrap lets the handler set the deadlines of the browser's connection.
func (s streamer) Unwrap() http.ResponseWriter { return s.browser }
