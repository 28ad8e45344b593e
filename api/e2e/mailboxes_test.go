package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// mailboxRig is the mailbox service over an in-memory cluster with two mailboxes.
type mailboxRig struct {
	t       *testing.T
	cluster *apitest.Cluster
	handler http.Handler
	edge    *api.Edge
}

func newExchange(t *testing.T) *mailboxRig {
	t.Helper()
	c := &apitest.Cluster{Time: testDate()}
	edge := newEdge(t, api.Config{
		Cluster: c, Access: access.Gateway{}, Random: rand.NewChaCha8([32]byte{1}),
	})
	x := &mailboxRig{t: t, cluster: c, edge: edge, handler: handlerOf(t, edge)}
	for _, id := range []string{"A", "B"} {
		_, err := c.Update(t.Context(), mailboxes.RegistrySubject(id), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.Register(tx, x.mailbox(id))
		}))
		if err != nil {
			t.Fatal(err)
		}
	}
	return x
}

func (x *mailboxRig) mailbox(id string) mailboxes.Mailbox {
	return mailboxes.Mailbox{ID: id, ODS: "X26", Password: "password", SharedKey: "key"}
}

// do sends a request as a mailbox's owner. Header names and values alternate.
func (x *mailboxRig) do(method, who, path string, body io.Reader, headers ...string) *httptest.ResponseRecorder {
	x.t.Helper()
	authorization := mailboxes.Sign(x.mailbox(who), uuid.NewString(), "1", x.cluster.Time)
	usual := []string{"Authorization", authorization, "Accept", "application/vnd.mesh.v2+json"}
	return sendTo(x.handler, method, "/messageexchange/"+who+path, body, append(usual, headers...)...)
}

func (x *mailboxRig) send(body io.Reader, headers ...string) *httptest.ResponseRecorder {
	x.t.Helper()
	return x.do(http.MethodPost, "A", "/outbox", body, append([]string{"mex-to", "B", "mex-WorkflowID", "WF"}, headers...)...)
}

func (x *mailboxRig) sent(w *httptest.ResponseRecorder) string {
	x.t.Helper()
	if w.Code != http.StatusAccepted {
		x.t.Fatal(w.Code, w.Body)
	}
	return gjson.GetBytes(w.Body.Bytes(), "message_id").String()
}

// A mailbox can send and receive as soon as it is registered.
func TestMailboxIsNew(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	x.cluster.Behind = 2 // only the leader has the new mailboxes
	x.sent(x.send(strings.NewReader("hello")))
}

// Bodies near the piece size round-trip, and a large body is never buffered whole.
func TestMailboxLargeBody(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	for _, size := range []int64{1, mailboxes.MaxInline - 1, mailboxes.MaxInline, mailboxes.MaxInline + 1, 3*mailboxes.MaxInline + 7} {
		content := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{2}).Read(content)
		id := x.sent(x.send(bytes.NewReader(content)))
		got := x.do(http.MethodGet, "B", "/inbox/"+id, nil)
		if got.Code != 200 || sha256.Sum256(got.Body.Bytes()) != sha256.Sum256(content) || got.Header().Get("Content-Length") != fmt.Sprint(size) {
			t.Errorf("%d bytes: %d, %d bytes", size, got.Code, got.Body.Len())
		}
	}
}

// An upload allocates only the copy that the in-memory cluster stores.
func TestMailboxUploadMemory(t *testing.T) {
	// Not parallel: it measures the memory of the whole process.
	x := newExchange(t)
	var before, after runtime.MemStats
	x.sent(x.send(bytes.NewReader(make([]byte, 2*mailboxes.MaxInline))))
	runtime.ReadMemStats(&before)
	w := x.send(io.LimitReader(rand.NewChaCha8([32]byte{3}), 16<<20))
	runtime.ReadMemStats(&after)
	x.sent(w)
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 28<<20 {
		t.Errorf("16 MiB took %d KiB", grown>>10)
	}
}

// stalledBody is a request body that never delivers any data.
type stalledBody struct {
	read chan<- struct{}
	end  <-chan struct{}
}

func (s stalledBody) Read([]byte) (int, error) {
	select {
	case <-s.end:
	case s.read <- struct{}{}:
		<-s.end
	}
	return 0, io.EOF
}

// One mailbox's slow uploads do not block other mailboxes.
func TestMailboxesShareTransfers(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	read, end := make(chan struct{}), make(chan struct{})
	var uploads sync.WaitGroup
	for range 100 {
		uploads.Go(func() { x.send(stalledBody{read, end}) })
	}
	for range 100 { // accepted, or rejected and drained
		<-read
	}
	defer uploads.Wait()
	defer close(end)
	x.sent(x.do(http.MethodPost, "B", "/outbox", strings.NewReader("hello"), "mex-to", "A", "mex-WorkflowID", "WF"))
}

// truncatedBody is a request body whose client disconnects.
type truncatedBody struct{ left int }

func (c *truncatedBody) Read(p []byte) (int, error) {
	if c.left == 0 {
		return 0, io.ErrUnexpectedEOF
	}
	n := min(len(p), c.left)
	c.left -= n
	return n, nil
}

// A truncated chunk is not stored, and can be sent again.
func TestMailboxCutOff(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	for _, left := range []int{10, mailboxes.MaxInline + 10} {
		if w := x.send(&truncatedBody{left}); w.Code != http.StatusBadRequest {
			t.Errorf("%d bytes of a body: %d %s", left, w.Code, w.Body)
		}
	}
	id := x.sent(x.send(strings.NewReader("one"), "mex-Chunk-Range", "1:2"))
	path := "/outbox/" + id + "/2"
	if w := x.do(http.MethodPost, "A", path, &truncatedBody{2*mailboxes.MaxInline + 1}, "mex-Chunk-Range", "2:2"); w.Code != http.StatusBadRequest {
		t.Error(w.Code, w.Body)
	}
	x.sent(x.do(http.MethodPost, "A", path, strings.NewReader("two"), "mex-Chunk-Range", "2:2"))
	if w := x.do(http.MethodGet, "B", "/inbox/"+id+"/2", nil); w.Code != 200 || w.Body.String() != "two" {
		t.Error(w.Code, w.Body)
	}
	if w := x.do(http.MethodGet, "B", "/inbox", nil); gjson.Get(w.Body.String(), "messages.#").Int() != 1 {
		t.Error(w.Body)
	}
	if w := x.send(io.LimitReader(rand.NewChaCha8([32]byte{4}), mailboxes.MaxChunkBytes+1)); w.Code != http.StatusRequestEntityTooLarge {
		t.Error("over the limit:", w.Code)
	}
}

// Compressed content is returned unchanged, or decompressed if the client requires it.
func TestMailboxGzip(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = z.Write([]byte("plain"))
	_ = z.Close()
	id := x.sent(x.send(bytes.NewReader(packed.Bytes()), "Content-Encoding", "gzip"))
	if w := x.do(http.MethodGet, "B", "/inbox/"+id, nil, "Accept-Encoding", "br, gzip;q=0.5"); !bytes.Equal(w.Body.Bytes(), packed.Bytes()) || w.Header().Get("Content-Encoding") != "gzip" || w.Header().Get("Mex-Content-Compressed") != "Y" {
		t.Error("compressed:", w.Code, w.Header())
	}
	for _, accepted := range []string{"identity", "gzip;q=0", "br"} {
		if w := x.do(http.MethodGet, "B", "/inbox/"+id, nil, "Accept-Encoding", accepted); w.Body.String() != "plain" || w.Header().Get("Content-Encoding")+w.Header().Get("Mex-Content-Compressed") != "" {
			t.Errorf("%s: %d %v", accepted, w.Code, w.Header())
		}
	}
	if w := x.send(strings.NewReader("no gzip at all"), "Content-Encoding", "gzip"); w.Code != http.StatusUnprocessableEntity {
		t.Error(w.Code)
	}
	broken := append(bytes.Clone(packed.Bytes()[:12]), 0xff, 0xff)
	id = x.sent(x.send(bytes.NewReader(broken), "Content-Encoding", "gzip"))
	defer func() {
		if recover() != http.ErrAbortHandler {
			t.Error("a download that fails half way must be cut off")
		}
	}()
	x.do(http.MethodGet, "B", "/inbox/"+id, nil, "Accept-Encoding", "identity")
}

// If the node crashes after it stores a message but before the sender's record of it, a retry adds that record without
// duplicating the message.
func TestMailboxSenderNoteIsRepaired(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	lost := false
	x.cluster.Before = func(_ context.Context, name string) error {
		if name == "Decide" && lost {
			return context.Canceled
		}
		return nil
	}
	x.cluster.Applied = func(m record.Mutation) error {
		for _, w := range m.Writes {
			lost = lost || w.Key.Table == record.Messages
		}
		return nil
	}
	request := []string{"X-Request-ID", uuid.NewString(), "mex-LocalID", "L"}
	if w := x.send(strings.NewReader("x"), request...); w.Code != http.StatusServiceUnavailable {
		t.Fatal(w.Code, w.Body)
	}
	x.cluster.Applied, lost = nil, false
	id := x.sent(x.send(strings.NewReader("x"), request...))
	if w := x.do(http.MethodGet, "B", "/inbox", nil); gjson.Get(w.Body.String(), "messages").Raw != `["`+id+`"]` {
		t.Error(w.Body)
	}
	if w := x.do(http.MethodGet, "A", "/outbox/tracking?localID=L", nil); w.Code != 200 {
		t.Error(w.Code, w.Body)
	}
}

// The write of a piece is retried while there is no leader.
func TestMailboxRetriesWithoutLeader(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	failures := 0
	x.cluster.Applied = func(m record.Mutation) error {
		if len(m.Writes) > 0 && m.Writes[0].Key.Table == record.MessagePieces && failures < 3 {
			failures++
			return base.ErrOutcomeUnknown
		}
		return nil
	}
	id := x.sent(x.send(bytes.NewReader(make([]byte, mailboxes.MaxInline+1))))
	if w := x.do(http.MethodGet, "B", "/inbox/"+id, nil); w.Body.Len() != mailboxes.MaxInline+1 || failures != 3 {
		t.Error(w.Body.Len(), failures)
	}
}

// A replayed authorisation header is rejected.
func TestMailboxReplay(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	authorization := mailboxes.Sign(x.mailbox("A"), "n", "1", x.cluster.Time)
	for i, want := range []int{200, 403} {
		w := sendTo(x.handler, http.MethodGet, "/messageexchange/A/inbox", nil, "Authorization", authorization)
		if w.Code != want {
			t.Error(i, w.Code, w.Body)
		}
	}
}

// A nonce consumed by an attempt with an unknown outcome remains valid for that request only.
func TestMailboxNonceOutcomeLost(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	losses := 0
	x.cluster.Applied = func(m record.Mutation) error {
		if m.Writes[0].Key.Table != record.MailboxNonces {
			return nil
		}
		losses++
		return base.ErrOutcomeUnknown
	}
	authorization := mailboxes.Sign(x.mailbox("A"), "n", "1", x.cluster.Time)
	for i, want := range []int{200, 403} {
		w := sendTo(x.handler, http.MethodGet, "/messageexchange/A/inbox", nil, "Authorization", authorization)
		if w.Code != want {
			t.Error(i, w.Code, w.Body)
		}
	}
	if losses != 1 {
		t.Error("used", losses, "times")
	}
}

// A retry does not duplicate a message, but a different message with the same request ID is delivered.
func TestMailboxRequestID(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	request := uuid.NewString()
	post := func(id, body string, headers ...string) string {
		t.Helper()
		return x.sent(x.send(strings.NewReader(body), append([]string{"X-Request-ID", id, "mex-LocalID", "L"}, headers...)...))
	}
	large := strings.Repeat("x", 2*mailboxes.MaxInline)
	ids := map[string]string{}
	for name, send := range map[string]func(id string) string{
		"first":               func(id string) string { return post(id, "first") },
		"another body":        func(id string) string { return post(id, "second") },
		"another local id":    func(id string) string { return post(id, "first", "mex-LocalID", "M") },
		"another workflow":    func(id string) string { return post(id, "first", "mex-WorkflowID", "WG") },
		"another subject":     func(id string) string { return post(id, "first", "mex-Subject", "S") },
		"large":               func(id string) string { return post(id, large) },
		"large, other begin":  func(id string) string { return post(id, "y"+large[1:]) },
		"large, other length": func(id string) string { return post(id, large+"x") },
		"large, other end":    func(id string) string { return post(id, large[1:]+"y") },
		"chunked, large":      func(id string) string { return post(id, large, "mex-Chunk-Range", "1:2") },
		"chunked, other end":  func(id string) string { return post(id, large[1:]+"y", "mex-Chunk-Range", "1:2") },
		"chunked":             func(id string) string { return post(id, "first", "mex-Chunk-Range", "1:2") },
		"chunked, other body": func(id string) string { return post(id, "second", "mex-Chunk-Range", "1:2") },
	} {
		id := send(request)
		if same, there := ids[id]; there {
			t.Errorf("%s is taken for %s", name, same)
		}
		ids[id] = name
		if again := send(strings.ToUpper(request)); again != id {
			t.Errorf("%s is %s and, sent again, %s", name, id, again)
		}
	}
	if w := x.do(http.MethodGet, "B", "/inbox", nil); gjson.Get(w.Body.String(), "messages.#").Int() != 9 {
		t.Error(w.Body)
	}
}

// After an uncollected or incomplete message has expired, a retry with the original request ID delivers it once.
func TestMailboxRetryAfterExpiry(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(x *mailboxRig, request string) string{
		"small": func(x *mailboxRig, request string) string {
			return x.sent(x.send(strings.NewReader("s"), "X-Request-ID", request))
		},
		"large": func(x *mailboxRig, request string) string {
			return x.sent(x.send(bytes.NewReader(make([]byte, mailboxes.MaxInline+1)), "X-Request-ID", request))
		},
		"half": func(x *mailboxRig, request string) string {
			return x.sent(x.send(strings.NewReader("one"), "X-Request-ID", request, "mex-Chunk-Range", "1:2"))
		},
	} {
		x, request := newExchange(t), uuid.NewString()
		id := send(x, request)
		x.cluster.Time = x.cluster.Time.Add(mailboxes.CollectTime)
		_, err := x.cluster.Update(t.Context(), mailboxes.Subject("B"), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.MessageDue(tx, record.Key{Subject: mailboxes.Subject("B"), Table: record.Messages, Rest: id}, x.cluster.Time)
		}))
		if err != nil {
			t.Fatal(err)
		}
		again := send(x, request)
		if name == "half" {
			x.sent(x.do(http.MethodPost, "A", "/outbox/"+again+"/2", strings.NewReader("two"), "mex-Chunk-Range", "2:2"))
		}
		if third := send(x, request); again == id || third != again {
			t.Errorf("%s: %s, sent again %s and %s", name, id, again, third)
		}
		if w := x.do(http.MethodGet, "B", "/inbox", nil); gjson.Get(w.Body.String(), "messages").Raw != `["`+again+`"]` {
			t.Errorf("%s: %s", name, w.Body)
		}
	}
}

// A resent chunk is compared with the stored one, even if the sender's record of the message was lost in a crash.
func TestMailboxChunkAgain(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	request := []string{"X-Request-ID", uuid.NewString(), "mex-Chunk-Range", "1:2"}
	alive := true
	x.cluster.Before = func(_ context.Context, name string) error {
		if name == "Decide" && !alive {
			return context.Canceled
		}
		return nil
	}
	x.cluster.Applied = func(m record.Mutation) error {
		for _, w := range m.Writes {
			alive = alive && !(w.Key.Table == record.MessageChunks && bytes.Contains(w.Body, []byte("sum")))
		}
		return nil
	}
	if w := x.send(strings.NewReader("one"), request...); w.Code != http.StatusServiceUnavailable {
		t.Fatal(w.Code, w.Body)
	}
	x.cluster.Applied, x.cluster.Before = nil, nil
	path := "/outbox/" + x.sent(x.send(strings.NewReader("one"), request...)) + "/"
	large := strings.Repeat("x", mailboxes.MaxInline+1)
	for _, c := range []struct {
		chunk, body string
		want        int
	}{{"1", "one", 202}, {"1", "two", 409}, {"2", large, 202}, {"2", large, 202}, {"2", large[1:] + "y", 409}, {"2", "x", 409}} {
		if w := x.do(http.MethodPost, "A", path+c.chunk, strings.NewReader(c.body), "mex-Chunk-Range", c.chunk+":2"); w.Code != c.want {
			t.Errorf("chunk %s, %d bytes: %d %s, want %d", c.chunk, len(c.body), w.Code, w.Body, c.want)
		}
	}
}

// An operator can register, list and remove mailboxes. The list omits secrets.
func TestOperatorMailboxes(t *testing.T) {
	t.Parallel()
	x := newExchange(t)
	call := func(method, target, body string) *httptest.ResponseRecorder {
		return sendAdmin(x.edge, method, target, body)
	}
	const path = "/admin/v1/mailboxes"
	for body, want := range map[string]int{
		`{"mailbox_id":"C","ods_code":"X1","password":"hush","shared_key":"hush","receives":["W"]}`: 200,
		`{"mailbox_id":"../C","ods_code":"X1","password":"hush","shared_key":"hush"}`:               400,
		`{"mailbox_id":"C","ods_code":"X1"}`:                                                        400, `{"mailbox":"C"}`: 400, `[]`: 400, `{"mailbox_id":"` + strings.Repeat("C", 1<<20) + `"}`: 400,
	} {
		if w := call(http.MethodPost, path, body); w.Code != want || strings.Contains(w.Body.String(), "hush") {
			t.Errorf("%.80s: %d %s", body, w.Code, w.Body)
		}
	}
	w := call(http.MethodGet, path, "")
	if gjson.Get(w.Body.String(), "mailboxes.#.id").Raw != `["C","A","B"]` || strings.Contains(w.Body.String(), "hush") {
		t.Error(w.Body)
	}
	if w := call(http.MethodGet, path+"?ods=X26&id=A", ""); gjson.Get(w.Body.String(), "mailboxes.#.id").Raw != `["B"]` {
		t.Error(w.Body)
	}
	for _, want := range []int{http.StatusOK, http.StatusNotFound} {
		if w := call(http.MethodDelete, path+"?id=A", ""); w.Code != want {
			t.Errorf("a removal: %d %s, want %d", w.Code, w.Body, want)
		}
	}
	if w := x.do(http.MethodGet, "A", "/inbox", nil); w.Code != http.StatusForbidden {
		t.Errorf("the inbox of a removed mailbox: %d %s", w.Code, w.Body)
	}
}
