package client

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

// maxChunks is the server's limit on the chunks of a message.
const maxChunks = 9999

// Mailbox receives events and exchanges messages. It is safe for concurrent use.
type Mailbox struct {
	pool                    *pool
	id, password, sharedKey string
	// If set, session supplies a token in place of the signatures.
	session *session
}

// OpenMailbox returns a mailbox that uses the client's own credentials, which must be those of an application with the
// scope mailbox:ID. Its reads wait for no commit, and obey WithMaxAge. OpenMailbox itself sends no request.
func (c *Client) OpenMailbox(id string) *Mailbox {
	return &Mailbox{pool: c.pool, id: id, session: c.session}
}

// Mailbox returns a mailbox that uses the client's connections. It signs its requests with its own secrets, and does
// not use the client's credentials. Each signature costs a commit, so prefer [Client.OpenMailbox].
func (c *Client) Mailbox(id, password, sharedKey string) *Mailbox {
	return &Mailbox{pool: c.pool, id: id, password: password, sharedKey: sharedKey}
}

// Inbox iterates over the IDs of the waiting messages, oldest first. If set, workflow selects the messages. The loop
// may acknowledge them as it goes.
func (m *Mailbox) Inbox(ctx context.Context, workflow string, opts ...Option) iter.Seq2[string, error] {
	first := Request{Path: "/inbox"}
	if workflow != "" {
		first.Query = url.Values{"workflow_filter": {workflow}}
	}
	return paginate(first, func(req Request) ([]string, string, error) {
		resp, err := m.Do(ctx, req, opts...)
		if err != nil {
			return nil, "", err
		}
		var page struct {
			Messages []string
			Links    struct{ Next string }
		}
		if err := json.Unmarshal(resp.Body, &page); err != nil {
			return nil, "", fmt.Errorf("client: invalid inbox listing: %w", err)
		}
		return page.Messages, page.Links.Next, nil
	})
}

// Download writes all chunks of a message to w, and returns its headers, such as Mex-From and Mex-WorkflowID. The
// message stays in the inbox until it is acknowledged. After an error, w may have received some of the chunks.
func (m *Mailbox) Download(ctx context.Context, id string, w io.Writer, opts ...Option) (http.Header, error) {
	if err := checkID(id); err != nil {
		return nil, err
	}
	var header http.Header
	for chunk := 1; chunk <= maxChunks; chunk++ {
		resp, err := m.Do(ctx, Request{Path: fmt.Sprintf("/inbox/%s/%d", id, chunk)}, opts...)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(resp.Body); err != nil {
			return nil, err
		}
		if chunk == 1 {
			header = resp.Header
		}
		if resp.Status != http.StatusPartialContent {
			return header, nil
		}
	}
	return nil, fmt.Errorf("client: the message has more than %d chunks", maxChunks)
}

// Acknowledge removes a message from the inbox and deletes its content. Repeating it has no effect.
func (m *Mailbox) Acknowledge(ctx context.Context, id string, opts ...Option) error {
	if err := checkID(id); err != nil {
		return err
	}
	req := Request{Method: http.MethodPut, Path: "/inbox/" + id + "/status/acknowledged", Idempotent: true}
	_, err := m.Do(ctx, req, opts...)
	return err
}

// Send sends a message of at most 100 MiB to another mailbox, and returns its ID.
func (m *Mailbox) Send(ctx context.Context, to, workflow string, body []byte, opts ...Option) (string, error) {
	resp, err := m.Do(ctx, Request{
		Method: http.MethodPost, Path: "/outbox", Body: body, Idempotent: true,
		Header: http.Header{"Mex-To": {to}, "Mex-Workflowid": {workflow}, "Content-Type": {"application/octet-stream"}},
	}, opts...)
	if err != nil {
		return "", err
	}
	return gjson.GetBytes(resp.Body, "message_id").Str, nil
}

// Do is like Client.Do for any operation of the mailbox. The path is relative to /messageexchange/MAILBOX.
func (m *Mailbox) Do(ctx context.Context, req Request, opts ...Option) (*Response, error) {
	if err := checkID(m.id); err != nil {
		return nil, err
	}
	req.Path = "/messageexchange/" + m.id + req.Path
	defaults := http.Header{}
	if m.session != nil {
		for name, values := range m.session.credentials.Header {
			defaults[http.CanonicalHeaderKey(name)] = values
		}
	}
	defaults.Set("Accept", "application/vnd.mesh.v2+json")
	req, err := req.prepare(defaults, opts)
	if err != nil {
		return nil, err
	}
	if m.session != nil {
		return m.pool.run(ctx, &call{req: req, session: m.session})
	}
	return m.pool.run(ctx, &call{req: req, sign: m.sign})
}

// sign signs one attempt. The server accepts each nonce once.
func (m *Mailbox) sign(req *Request, _ string) error {
	prefix, now := m.id+":"+uuid.NewString()+":0:", time.Now().UTC().Format("200601021504")
	mac := hmac.New(sha256.New, []byte(m.sharedKey))
	mac.Write([]byte(prefix + m.password + ":" + now))
	req.Header.Set("Authorization", fmt.Sprintf("NHSMESH %s%s:%x", prefix, now, mac.Sum(nil)))
	return req.validate()
}
