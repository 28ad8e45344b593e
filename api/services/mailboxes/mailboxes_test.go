package mailboxes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

func sample(to, seed string) Message {
	return Message{ID: MessageID(to, seed), From: "X26ABC1", To: to, Workflow: "WF", LocalID: "L1", Chunks: 1}
}

func list(t *testing.T, v record.Reader, mailbox, filter string) []string {
	t.Helper()
	l, err := ParseListing("", "", filter)
	if err != nil {
		t.Fatal(err)
	}
	page, err := List(v, mailbox, l)
	if err != nil {
		t.Fatal(err)
	}
	return page.IDs
}

// Messages are listed in order until they are acknowledged. Duplicates are skipped, also within a batch.
func TestDeliver(t *testing.T) {
	s := newStore(t)
	one, two := sample("X26ABC2", "1"), sample("X26ABC2", "2")
	s.update(func(tx *txn.Tx) error {
		return Deliver(tx, start, Draft{one, []byte("a")}, Draft{two, []byte("b")}, Draft{one, []byte("a")})
	})
	if m, err := txn.Run(s, "", func(tx *txn.Tx) error { return Deliver(tx, start, Draft{one, []byte("a")}) }); err != nil || !m.IsZero() {
		t.Fatal("delivered twice")
	}
	if got := list(t, s, "X26ABC2", ""); !slices.Equal(got, []string{one.ID, two.ID}) {
		t.Fatal(got)
	}
	m, body, err := FindMessage(s, "X26ABC2", one.ID)
	if err != nil || string(body) != "a" || m.Type != Data || m.State != Accepted || m.Size != 1 {
		t.Fatal(m, string(body), err)
	}
	_, _, err = FindMessage(s, "X26ABC3", one.ID)
	refused(t, err, 403, "")
	_, _, err = FindMessage(s, "X26ABC2", MessageID("X26ABC2", "3"))
	refused(t, err, 404, "20")
	_, _, err = FindMessage(s, "X26ABC2", "../../etc")
	refused(t, err, 404, "20")
	_, err = txn.Run(s, "", func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC3", one.ID, start) })
	refused(t, err, 403, "")
	s.update(func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", one.ID, start) })
	if m, err := txn.Run(s, "", func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", one.ID, start) }); err != nil || !m.IsZero() {
		t.Fatal("acknowledging is not idempotent", err)
	}
	if got := list(t, s, "X26ABC2", ""); !slices.Equal(got, []string{two.ID}) {
		t.Fatal(got)
	}
	_, _, err = FindMessage(s, "X26ABC2", one.ID)
	refused(t, err, 410, "")
	if _, err := txn.Run(s, "", func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message{ID: "x", To: "X26ABC2"}, nil}) }); err == nil {
		t.Fatal("an id that is none")
	}
	if _, err := txn.Run(s, "", func(tx *txn.Tx) error {
		return Deliver(tx, start, Draft{one, nil}, Draft{sample("X26ABC2", "9"), make([]byte, MaxInline+1)})
	}); err == nil {
		t.Fatal("too large")
	}
}

// An uncollected message is reported to its sender after five days, and deleted after thirty.
func TestExpiry(t *testing.T) {
	s := newStore(t)
	m := sample("X26ABC2", "1")
	s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{m, []byte("a")}) })
	s.update(func(tx *txn.Tx) error { return RecordSent(tx, m, start) })
	s.run(start.Add(CollectTime - time.Second))
	if len(list(t, s, "X26ABC2", "")) != 1 {
		t.Fatal("gone too early")
	}
	s.run(start.Add(CollectTime))
	if len(list(t, s, "X26ABC2", "")) != 0 {
		t.Fatal("still there")
	}
	_, _, err := FindMessage(s, "X26ABC2", m.ID)
	refused(t, err, 410, "")
	key := taskKey(m.ID)
	errand, err := FindTask(s, key)
	if err != nil || errand.Report == nil {
		t.Fatal(errand, err)
	}
	r := errand.Report.Message
	if r.Type != Report || r.StatusCode != "14" || r.Linked != m.ID || r.LocalID != "L1" || r.Workflow != "WF" || r.To != "X26ABC2" || r.mailbox() != "X26ABC1" {
		t.Fatalf("%+v", r)
	}
	s.update(func(tx *txn.Tx) error { return Deliver(tx, start.Add(CollectTime), *errand.Report) })
	s.update(func(tx *txn.Tx) error { return FinishTask(tx, key, start.Add(CollectTime)) })
	if got := list(t, s, "X26ABC1", ""); len(got) != 1 || s.count(record.MailboxTasks) != 0 {
		t.Fatal(got)
	}
	if _, body, err := FindMessage(s, "X26ABC1", r.ID); err != nil || len(body) != 0 {
		t.Fatal(err, body)
	}
	sent, err := FindSentLocal(s, "X26ABC1", "L1")
	if err != nil {
		t.Fatal(err)
	}
	if now, err := Track(s, sent); err != nil || now.State != Undeliverable {
		t.Fatal(now.State, err)
	}
	s.run(start.Add(3 * KeepTime)) // an expired report causes no further report
	if len(s.Records) != 0 {
		t.Fatalf("%d records are left", len(s.Records))
	}
}

// A message that has expired can be delivered again, once.
func TestRedeliveryAfterExpiry(t *testing.T) {
	s, event := newStore(t), Draft{sample("X26ABC2", "1"), []byte("a")}
	for days := range 3 {
		now := start.Add(time.Duration(days) * CollectTime)
		s.run(now)
		s.update(func(tx *txn.Tx) error { return Deliver(tx, now, event, event) })
		s.update(func(tx *txn.Tx) error { return Deliver(tx, now, event) })
		if got := list(t, s, "X26ABC2", ""); len(got) != 1 || (got[0] == event.ID) != (days == 0) {
			t.Errorf("time %d: %q", days+1, got)
		}
	}
}

// A nonce is valid once, also across the hour, and is deleted when it can no longer be replayed.
func TestNonces(t *testing.T) {
	box := Mailbox{ID: "X26ABC1", ODS: "X26", Password: "password", SharedKey: "TestKey"}
	s := newStore(t)
	now := start.Add(59 * time.Minute)
	a, ok := ParseAuthorization(Sign(box, "n", "1", now))
	if !ok || a.Verify(box, now) != nil {
		t.Fatal("a good one is refused")
	}
	s.update(func(tx *txn.Tx) error { return UseNonce(tx, a, NonceUse{1}, now) })
	_, err := txn.Run(s, "", func(tx *txn.Tx) error { return UseNonce(tx, a, NonceUse{2}, now.Add(2*time.Minute)) })
	refused(t, err, 403, "")
	if again, err := txn.Run(s, "", func(tx *txn.Tx) error { return UseNonce(tx, a, NonceUse{1}, now.Add(2*time.Minute)) }); err != nil || !again.IsZero() {
		t.Fatal("the request that used it is refused:", err)
	}
	b, _ := ParseAuthorization(Sign(box, "n", "2", now))
	s.update(func(tx *txn.Tx) error { return UseNonce(tx, b, NonceUse{1}, now) })
	refused(t, a.Verify(box, now.Add(authWindow+time.Minute)), 403, "")
	refused(t, a.Verify(Mailbox{ID: "X26ABC1", Password: "other", SharedKey: "TestKey"}, now), 403, "")
	refused(t, a.Verify(Mailbox{ID: "X26ABC2", Password: "password", SharedKey: "TestKey"}, now), 403, "")
	s.run(now.Add(2 * time.Hour))
	if s.count(record.MailboxNonces) < 3 {
		t.Fatal("forgotten too early")
	}
	s.run(now.Add(8 * time.Hour))
	if n := s.count(record.MailboxNonces); n != 0 {
		t.Fatalf("%d are left", n)
	}
	for n := range 3 * sweepBatch { // more than one batch
		c := Authorization{Mailbox: "X26ABC1", Nonce: fmt.Sprint(n), Count: "1"}
		if c.NonceSubject() == a.NonceSubject() {
			s.update(func(tx *txn.Tx) error { return UseNonce(tx, c, NonceUse{1}, now) })
		}
	}
	s.run(now.Add(8 * time.Hour))
	if n := s.count(record.MailboxNonces); n != 0 {
		t.Fatalf("%d are left", n)
	}
}

func TestAuthorizationForm(t *testing.T) {
	sum := strings.Repeat("0", 64)
	for _, header := range []string{
		"", "NHSMESH", "Bearer a:b:1:202001010101:" + sum, "NHSMESH a:b:1:202001010101:" + sum[1:], "NHSMESH a:b:1:202001010101:" + sum + ":x",
		"NHSMESH ../x:b:1:202001010101:" + sum, "NHSMESH a::1:202001010101:" + sum, "NHSMESH a:b:x:202001010101:" + sum, "NHSMESH a:b:1:2020:" + sum,
		"NHSMESH a:b:-1:202001010101:" + sum, "NHSMESH a:" + strings.Repeat("n", maxNonce+1) + ":1:202001010101:" + sum,
	} {
		if _, ok := ParseAuthorization(header); ok {
			t.Errorf("%q is taken", header)
		}
	}
	a, ok := ParseAuthorization("NHSMESH a:b:1:209913990101:" + sum)
	if !ok || a.Verify(Mailbox{ID: "a"}, start) == nil {
		t.Error("a time that is none")
	}
}

func TestListing(t *testing.T) {
	s := newStore(t)
	var all []string
	for i := range 25 {
		m := sample("X26ABC2", fmt.Sprint(i))
		m.Workflow = []string{"TEST_A", "TEST_B", "OTHER"}[i%3]
		s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: m}) })
		all = append(all, m.ID)
	}
	var got []string
	for from := ""; ; {
		l, err := ParseListing("10", from, "")
		if err != nil {
			t.Fatal(err)
		}
		page, err := List(s, "X26ABC2", l)
		if err != nil || len(page.IDs) > 10 {
			t.Fatal(page, err)
		}
		got = append(got, page.IDs...)
		if from = page.Next; from == "" {
			break
		}
	}
	if !slices.Equal(got, all) {
		t.Fatal("pages differ from the whole")
	}
	for n, id := range all { // a message ID also works as a page token
		l, err := ParseListing("10", id, "")
		if err != nil {
			t.Fatal(err)
		}
		if page, err := List(s, "X26ABC2", l); err != nil || !slices.Equal(page.IDs, all[n+1:min(n+11, len(all))]) {
			t.Fatalf("behind message %d: %v, %v", n, page.IDs, err)
		}
	}
	for filter, want := range map[string]int{
		"": 25, "TEST_A": 9, "!TEST_A": 16, "TEST_*": 17, "!TEST_*": 8, "*ST_B*": 8, "*_A": 9, "!*T*": 0, "*": 25, "NONE": 0, "!": 25, "test_a": 0,
	} {
		if n := len(list(t, s, "X26ABC2", filter)); n != want {
			t.Errorf("%q finds %d, want %d", filter, n, want)
		}
	}
	for _, bad := range [][3]string{{"9"}, {"5001"}, {"x"}, {"-10"}, {"", "zz"}, {"", strings.Repeat("00", 300)}} {
		_, err := ParseListing(bad[0], bad[1], bad[2])
		refused(t, err, 400, "")
	}
}

// A listing can continue after a message that has been acknowledged.
func TestPagingAfterAcknowledgedMessage(t *testing.T) {
	s := newStore(t)
	one, two, three := sample("X26ABC2", "1"), sample("X26ABC2", "2"), sample("X26ABC2", "3")
	for _, m := range []Message{one, two, three} {
		s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: m}) })
	}
	behind := func(id string, want ...string) {
		t.Helper()
		l, err := ParseListing("", id, "")
		if err != nil {
			t.Fatal(err)
		}
		if page, err := List(s, "X26ABC2", l); err != nil || !slices.Equal(page.IDs, want) {
			t.Errorf("behind %s: %v, %v; want %v", id, page.IDs, err, want)
		}
	}
	s.update(func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", two.ID, start) })
	behind(two.ID, three.ID)
	behind(three.ID)
	s.update(func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", three.ID, start) })
	behind(MessageID("X26ABC2", "unknown"), one.ID)
	behind(MessageID("X26ABC1", "another's"), one.ID)
	if n, all, err := Count(s, "X26ABC2", 5); n != 1 || !all || err != nil {
		t.Error(n, all, err)
	}
	s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: sample("X26ABC2", "4")}) })
	if n, all, err := Count(s, "X26ABC2", 1); n != 1 || all || err != nil {
		t.Error(n, all, err)
	}
	s.run(start.Add(CollectTime))
	behind(one.ID)
}

// The sender can always see a message, the recipient once it has arrived, and other mailboxes never.
func TestFindHead(t *testing.T) {
	s := newStore(t)
	m := sample("X26ABC2", "1")
	m.Chunks = 2
	asks := func(stage string, sender, recipient int) {
		t.Helper()
		for mailbox, want := range map[string]int{"X26ABC1": sender, "X26ABC2": recipient, "X26ABC3": 404} {
			_, err := FindHead(s, mailbox, m.ID)
			if want != 200 {
				refused(t, err, want, map[int]string{404: "20"}[want])
			} else if err != nil {
				t.Errorf("%s: %s: %v", stage, mailbox, err)
			}
		}
	}
	asks("unknown", 404, 404)
	s.update(func(tx *txn.Tx) error { return Begin(tx, m.WithContentSubject(), start) })
	asks("uploading", 200, 410)
	m = sample("X26ABC2", "2")
	s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: m}) })
	asks("accepted", 200, 200)
	s.update(func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", m.ID, start) })
	asks("acknowledged", 200, 200)
	m = sample("X26ABC2", "3")
	s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: m}) })
	s.run(start.Add(CollectTime))
	asks("expired", 200, 410)
}

func TestTracking(t *testing.T) {
	s := newStore(t)
	one, two := sample("X26ABC2", "1"), sample("X26ABC2", "2")
	two.LocalID = "L2"
	for _, m := range []Message{one, two} {
		s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: m}) })
		s.update(func(tx *txn.Tx) error { return RecordSent(tx, m, start) })
		s.update(func(tx *txn.Tx) error { return RecordSent(tx, m, start) }) // a retry
	}
	if m, err := FindSentLocal(s, "X26ABC1", "L2"); err != nil || m.ID != two.ID {
		t.Fatal(m, err)
	}
	_, err := FindSentLocal(s, "X26ABC1", "L3")
	refused(t, err, 404, "20")
	_, err = FindSent(s, "X26ABC2", one.ID)
	refused(t, err, 404, "20")
	three := sample("X26ABC2", "3")
	s.update(func(tx *txn.Tx) error { return RecordSent(tx, three, start) })
	_, err = FindSentLocal(s, "X26ABC1", "L1")
	refused(t, err, 300, "")
	s.update(func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", two.ID, start) })
	m, err := Track(s, two)
	if err != nil || m.State != Acknowledged {
		t.Fatal(m, err)
	}
	for format, want := range map[Format]string{FormatV1: `"status":"Acknowledged"`, FormatV2: `"status":"acknowledged"`} {
		if text := string(format.Tracking(m, Mailbox{ID: "X26ABC1"}, Mailbox{ID: "X26ABC2", ODS: "X26"})); !strings.Contains(text, want) {
			t.Error(text)
		}
	}
	s.run(start.Add(KeepTime))
	_, err = Track(s, two)
	refused(t, err, 404, "20")
}

func TestParseSend(t *testing.T) {
	good := func(more ...string) Headers {
		h := Headers{HeaderTo: {"X26ABC2"}, HeaderWorkflow: {"WF"}}
		for i := 0; i < len(more); i += 2 {
			h[more[i]] = []string{more[i+1]}
			if more[i+1] == "-" {
				delete(h, more[i])
			}
		}
		return h
	}
	for name, c := range map[string]struct {
		h      Headers
		status int
		code   string
	}{
		"no recipient":   {good(HeaderTo, "-"), 400, "08"},
		"report":         {good(HeaderType, "REPORT"), 400, "11"},
		"no workflow":    {good(HeaderWorkflow, "-"), 400, "06"},
		"another sender": {good(HeaderFrom, "X26ABC3"), 400, "07"},
		"control":        {good(HeaderSubject, "a\tb"), 400, "06"},
		"delete":         {good(HeaderSubject, "a\x7f"), 400, "06"},
		"link":           {good(HeaderFileName, "HTTPS://evil/x"), 400, "06"},
		"www":            {good("Mex-Whatever", "see WWW.evil"), 400, "06"},
		"latin1":         {good(HeaderSubject, "\xe9"), 400, "06"},
		"long":           {good(HeaderLocalID, strings.Repeat("x", 1001)), 400, "06"},
		"deflate":        {good("Content-Encoding", "deflate"), 422, ""},
		"range":          {good(HeaderChunkRange, "2:1"), 417, ""},
		"second":         {good(HeaderChunkRange, "2:3"), 417, ""},
		"negative":       {good(HeaderChunkRange, "-1:3"), 417, ""},
		"zero":           {good(HeaderChunkRange, "0:3"), 417, ""},
		"no range":       {good(HeaderChunkRange, "1"), 417, ""},
		"many":           {good(HeaderChunkRange, "1:10000"), 417, ""},
		"checksum":       {good(HeaderChecksum, "`#!@+&=*"), 400, "06"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := ParseSend("X26ABC1", c.h)
			refused(t, err, c.status, c.code)
		})
	}
	twice := good()
	twice[HeaderTo] = []string{"X26ABC2", "X26ABC3"}
	_, err := ParseSend("X26ABC1", twice)
	refused(t, err, 400, "06")
	m, err := ParseSend("X26ABC1", good(HeaderChunkRange, "1:3", "Content-Encoding", "GZIP", HeaderFrom, "X26ABC1", HeaderType, "DATA"))
	if err != nil || m.Chunks != 3 || !m.Gzip || m.From != "X26ABC1" {
		t.Fatal(m, err)
	}
	for chunks, want := range map[string][2]string{"1:1": {"text/xml", ""}, "1:2": {"application/octet-stream", "text/xml"}} {
		h := good(HeaderChunkRange, chunks, HeaderWholeType, "text/xml", "Content-Type", "application/octet-stream")
		if m, err := ParseSend("X26ABC1", h); err != nil || m.ContentType != want[0] || m.WholeType != want[1] {
			t.Errorf("%s: %q %q, %v", chunks, m.ContentType, m.WholeType, err)
		}
	}
	refused(t, CheckChunk(m, 2, Headers{HeaderChunkRange: {"2:4"}}), 417, "")
	refused(t, CheckChunk(m, 2, Headers{HeaderChunkRange: {"3:3"}}), 417, "")
	refused(t, CheckChunk(m, 2, Headers{}), 417, "")
	if err := CheckChunk(m, 2, Headers{HeaderChunkRange: {"2:3"}}); err != nil {
		t.Fatal(err)
	}
}

func TestRegistry(t *testing.T) {
	s := newStore(t)
	m := Mailbox{ID: "X26ABC1", ODS: "X26", Name: "one", Password: "secret", SharedKey: "key", Receives: []string{"A"}}
	s.update(func(tx *txn.Tx) error { return Register(tx, m) })
	m.ODS, m.Receives = "X27", []string{"*"}
	if _, err := txn.Run(s, "", func(tx *txn.Tx) error { return Register(tx, m) }); !errors.Is(err, ErrBadMailbox) {
		t.Errorf("another organisation gets a mailbox with what is in it: %v", err)
	}
	m.Renamed = true
	s.update(func(tx *txn.Tx) error { return Register(tx, m) }) // changes the ODS code
	if kept, _, err := Find(s, m.ID); err != nil || kept.Renamed {
		t.Errorf("an order is kept: %v", err)
	}
	if found, err := Lookup(s, "X26", "A"); err != nil || len(found) != 0 {
		t.Fatal(found, err)
	}
	found, err := Lookup(s, "X27", "B")
	if err != nil || len(found) != 1 || found[0].ID != "X26ABC1" {
		t.Fatal(found, err)
	}
	if text := string(FormatV2.Addresses(found, "q", "")); !strings.Contains(text, `"mailbox_id":"X26ABC1"`) || strings.Contains(text, "secret") {
		t.Fatal(text)
	}
	all, err := Addresses(s, Address{})
	if err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	if all, _ = Addresses(s, all[0]); len(all) != 0 {
		t.Fatal("a list without an end")
	}
	if got, found, err := Find(s, "X26ABC1"); err != nil || !found || got.SharedKey != "key" {
		t.Fatal(got, found, err)
	}
	if _, found, err := Find(s, "../X26ABC1"); err != nil || found {
		t.Fatal("a path is no id")
	}
	for name, bad := range map[string]Mailbox{
		"no id": {ODS: "X", Password: "p", SharedKey: "k"}, "path": {ID: "a/b", ODS: "X", Password: "p", SharedKey: "k"},
		"word": {ID: LookupPath, ODS: "X", Password: "p", SharedKey: "k"}, "no key": {ID: "A", ODS: "X", Password: "p"}, "no ods": {ID: "A", Password: "p", SharedKey: "k"},
	} {
		if _, err := txn.Run(s, "", func(tx *txn.Tx) error { return Register(tx, bad) }); err == nil {
			t.Errorf("%s: registered", name)
		}
	}
	strict := Mailbox{Strict: true, Receives: []string{"A"}, Sends: []string{"B"}}
	refused(t, CheckWorkflow("B", Mailbox{}, strict), 417, "17")
	refused(t, CheckWorkflow("A", strict, Mailbox{}), 417, "16")
	if CheckWorkflow("A", Mailbox{}, strict) != nil || CheckWorkflow("B", strict, Mailbox{}) != nil {
		t.Error("a workflow that is listed is refused")
	}
}

func TestFormats(t *testing.T) {
	issue := UnknownRecipient().of("M")
	for format, want := range map[Format]string{
		FormatV1: `{"errorCode":"12","errorDescription":"Unregistered to address","errorEvent":"SEND","messageID":"M"}`,
		FormatV2: `{"detail":[{"code":"12","event":"SEND","msg":"Unregistered to address"}],"internal_id":"i","message_id":"M"}`,
	} {
		if got := string(format.RenderError(issue, "i")); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if ParseAccept("text/html, Application/vnd.mesh.V2+json") != FormatV2 || ParseAccept("*/*") != FormatV1 {
		t.Error("Accept is not understood")
	}
	var inbox struct {
		Messages []string
		Links    map[string]string
	}
	body := FormatV2.Inbox(Page{IDs: []string{"a"}, Next: "00ff"}, 2, "/messageexchange/X/inbox", map[string][]string{"max_results": {"10"}, "continue_from": {"0000"}, "x": {"y"}})
	if err := json.Unmarshal(body, &inbox); err != nil || inbox.Links["next"] != "/messageexchange/X/inbox?continue_from=00ff&max_results=10" {
		t.Error(string(body), err)
	}
}

func FuzzParseAuthorization(f *testing.F) {
	f.Add(Sign(Mailbox{ID: "X26ABC1", Password: "p", SharedKey: "k"}, "n", "1", start))
	f.Add("NHSMESH a:b:1:202001010101:00")
	f.Fuzz(func(t *testing.T, header string) {
		a, ok := ParseAuthorization(header)
		if !ok {
			return
		}
		if a.Verify(Mailbox{ID: a.Mailbox, Password: "unknown", SharedKey: "unknown"}, start) == nil {
			t.Fatal("signed by nobody")
		}
		if _, err := txn.Run(newStore(t), "", func(tx *txn.Tx) error { return UseNonce(tx, a, NonceUse{1}, start) }); err != nil || len(a.NonceSubject()) > record.MaxSubjectBytes {
			t.Fatal(err)
		}
	})
}

func FuzzParseSend(f *testing.F) {
	f.Add("X26ABC2", "WF", "1:3", "gzip", "subject")
	f.Add("", "\x00", "9999999999999999999:1", "br", "http://x")
	f.Fuzz(func(t *testing.T, to, workflow, chunks, encoding, subject string) {
		m, err := ParseSend("X26ABC1", Headers{HeaderTo: {to}, HeaderWorkflow: {workflow}, HeaderChunkRange: {chunks}, "Content-Encoding": {encoding}, HeaderSubject: {subject}})
		if err != nil {
			if _, ok := err.(*Issue); !ok {
				t.Fatal(err)
			}
			return
		}
		if m.Chunks < 1 || m.Chunks > MaxChunks {
			t.Fatal(m.Chunks)
		}
		m.ID = MessageID("X26ABC2", "1")
		s := newStore(t)
		s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: m}) })
		found, _, err := FindMessage(s, "X26ABC2", m.ID)
		if err != nil || found.Subject != subject || found.Workflow != workflow {
			t.Fatal(found, err)
		}
		for name, value := range DownloadHeaders(found, 1) {
			if strings.ContainsAny(value, "\r\n") {
				t.Fatal(name)
			}
		}
		if got := list(t, s, "X26ABC2", "!"+workflow+"x"); len(got) == 0 && !strings.HasPrefix(workflow, "*") {
			t.Log("a filter with stars of its own")
		}
	})
}

func FuzzParseListing(f *testing.F) {
	f.Add("10", "00ff", "!*A*")
	f.Add("", sample("X26ABC2", "1").ID, "")
	f.Fuzz(func(t *testing.T, most, from, filter string) {
		l, err := ParseListing(most, from, filter)
		if err != nil {
			return
		}
		s := newStore(t)
		s.update(func(tx *txn.Tx) error { return Deliver(tx, start, Draft{Message: sample("X26ABC2", "1")}) })
		if page, err := List(s, "X26ABC2", l); err != nil || len(page.IDs) > l.Limit {
			t.Fatal(page, err)
		}
	})
}

// A corrupt record never causes a panic.
func FuzzRecords(f *testing.F) {
	f.Add([]byte(`{"id":"x","state":"accepted"}`))
	f.Add([]byte(`{"open":[1,2],"pieces":-1,"content":"x","state":"acknowledged"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		s := newStore(t)
		m := sample("X26ABC2", "1").WithContentSubject()
		key, _ := messageKey(m.ID)
		s.Records[key] = record.Record{Key: key, Version: 1, Attributes: bytes.Clone(b), Body: b}
		s.Records[chunkKey(m, 1)] = record.Record{Key: chunkKey(m, 1), Version: 1, Body: b}
		_, _ = txn.Run(s, "", func(tx *txn.Tx) error { return MessageDue(tx, key, start) })
		_, _ = txn.Run(s, "", func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", m.ID, start) })
		_, _, _ = try(s, Upload{m, 1, 1}.Open)
		_, _ = FindTask(s, key)
		_, _ = FindPart(s, Message{ID: m.ID, Content: m.Content, Chunks: 2}, 1)
	})
}
