package web

import "net/http"

// Stream sends a GET request. If its status is 200, Stream calls begin with the response headers and then passes the
// body on to w as it arrives; an aborted response aborts w too. Any other response is returned, and nothing is sent.
func (c Client) Stream(w http.ResponseWriter, r Request, begin func(http.Header)) Response {
	request, err := c.newRequest(c.Browser.Context(), r)
	if err != nil {
		return Response{Status: http.StatusBadRequest}
	}
	response := Response{Header: http.Header{}, Curl: c.Curl(r)}
	c.Handler.ServeHTTP(streamer{recorder{&response}, w, begin}, request)
	return response
}

// streamer is the http.ResponseWriter of Stream.
type streamer struct {
	recorder
	browser http.ResponseWriter
	begin   func(http.Header)
}

// WriteHeader implements http.ResponseWriter.
func (s streamer) WriteHeader(status int) {
	if s.resp.Status == 0 && status == http.StatusOK {
		s.begin(s.resp.Header)
	}
	s.recorder.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (s streamer) Write(b []byte) (int, error) {
	s.WriteHeader(http.StatusOK)
	if s.resp.Status == http.StatusOK {
		return s.browser.Write(b)
	}
	return s.recorder.Write(b)
}

// FlushError is for http.ResponseController.
func (s streamer) FlushError() error {
	if s.resp.Status != http.StatusOK {
		return nil
	}
	return http.NewResponseController(s.browser).Flush()
}

// Unwrap lets the handler set the deadlines of the browser's connection.
func (s streamer) Unwrap() http.ResponseWriter { return s.browser }
