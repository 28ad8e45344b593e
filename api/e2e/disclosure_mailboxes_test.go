package e2e

import (
	"fmt"
	"strings"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/services/events"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// testMailboxes lists the test's mailboxes. MAILBOX subscribes to every event, SENDER sends it messages about the patient,
// and OTHER is unrelated.
var testMailboxes = []string{"MAILBOX", "SENDER", "OTHER"}

func mailboxNamed(id string) mailboxes.Mailbox {
	return mailboxes.Mailbox{ID: id, ODS: map[string]string{"MAILBOX": "A83008", "SENDER": "X26", "OTHER": "RR8"}[id], Password: "password", SharedKey: "key",
		Receives: []string{"GPREG_TASK", "PATHOLOGY_RESULT"}}
}

// letter returns a message from SENDER with the patient's details in every free-text field.
func (w *disclosureRig) letter(chunks string) disclosureRequest {
	w.written++
	return disclosureRequest{method: "POST", path: "/messageexchange/SENDER/outbox", body: story, headers: []string{"Mex-To", "MAILBOX", "Mex-Workflowid", "LETTERS", "Mex-Chunk-Range", chunks,
		"Mex-Subject", "Of 1 Secret Street", "Mex-Filename", "Quillon.txt", "Mex-Localid", fmt.Sprint("LS1 6AE ", w.written), "Mex-Partnerid", "01632960587"}}
}

// post sends a message and returns its ID.
func (w *disclosureRig) post(chunks string) string {
	w.Helper()
	ok, resp := w.exchange("SENDER", mailboxes.FormatV2, w.letter(chunks))
	if !ok {
		w.Fatal(resp)
	}
	return gjson.Get(resp[strings.LastIndex(resp, " {")+1:], "message_id").String()
}

// exchange sends a mailbox request, signed by caller if there is one.
func (w *disclosureRig) exchange(caller string, format mailboxes.Format, r disclosureRequest) (bool, string) {
	w.Helper()
	signed := ""
	if caller != "" {
		signed = mailboxes.Sign(mailboxNamed(caller), uuid.NewString(), "1", w.cluster.Time)
	}
	r.headers = append([]string{"Authorization", signed, "Accept", format.ContentType()}, r.headers...)
	return w.ask("mailboxes", "", "HTTP", r)
}

// exchanges returns a request builder for each mailbox operation. A builder takes a mailbox and the ID of a message to
// MAILBOX.
func exchanges() map[string]func(w *disclosureRig, of, letter string) disclosureRequest {
	at := func(method, path string, headers ...string) func(*disclosureRig, string, string) disclosureRequest {
		return func(_ *disclosureRig, of, letter string) disclosureRequest {
			return disclosureRequest{method: method, path: "/messageexchange/" + strings.NewReplacer("OF", of, "LETTER", letter).Replace(path), headers: headers}
		}
	}
	return map[string]func(*disclosureRig, string, string) disclosureRequest{
		"Lookup":         at("GET", "endpointlookup/A83008/LETTERS"),
		"SearchWorkflow": at("GET", "workflowsearch/LETTERS"),
		"Handshake":      at("GET", "OF", "Mex-Clientversion", "1", "Mex-Osname", "1", "Mex-Osversion", "1"),
		"ListInbox":      at("GET", "OF/inbox"),
		"CountInbox":     at("GET", "OF/count"),
		"Track":          at("GET", "OF/outbox/tracking?messageID=LETTER"),
		"TrackLocalID":   at("GET", "OF/outbox/tracking/LS1%206AE%201"),
		"Download":       at("GET", "OF/inbox/LETTER"),
		"DownloadChunk":  at("GET", "OF/inbox/LETTER/1"),
		"Acknowledge": func(w *disclosureRig, of, _ string) disclosureRequest {
			return at("PUT", "OF/inbox/LETTER/status/acknowledged")(w, of, w.post("1:1"))
		},
		"Send": func(w *disclosureRig, of, _ string) disclosureRequest {
			r := w.letter("1:1")
			r.path = "/messageexchange/" + of + "/outbox"
			return r
		},
		"SendChunk": func(w *disclosureRig, of, _ string) disclosureRequest {
			r := at("POST", "OF/outbox/LETTER/2", "Mex-Chunk-Range", "2:2")(w, of, w.post("1:2"))
			r.body = story
			return r
		},
	}
}

// askMailboxes sends every mailbox request in both formats, for each mailbox, as each owner and anonymously. Only the
// sender and the recipient may see a message, and messages from the node itself must disclose nothing.
func (w *disclosureRig) askMailboxes(check func(what, resp string), good func(string)) {
	letter, asking := w.post("1:1"), exchanges()
	for _, line := range api.Rules()["mailboxes"] {
		operation := "mailboxes/" + line.Operation
		ask := asking[line.Operation]
		if ask == nil {
			w.Errorf("%s: no request is known", operation)
			continue
		}
		for _, format := range [...]mailboxes.Format{mailboxes.FormatV1, mailboxes.FormatV2} {
			for _, caller := range append([]string{""}, testMailboxes...) {
				for _, of := range testMailboxes {
					ok, resp := w.exchange(caller, format, ask(w, of, letter))
					if ok {
						good(operation)
					}
					theirs := strings.HasPrefix(line.Operation, "Download") && caller == "MAILBOX" || strings.HasPrefix(line.Operation, "Track") && caller == "SENDER"
					if !theirs || caller != of {
						check(operation, resp)
					} else if w.disclosed(resp) == "" {
						w.Errorf("%s: %s is not given the letter: %s", operation, caller, resp)
					}
				}
			}
		}
	}
	for _, id := range w.given {
		ok, resp := w.exchange("MAILBOX", mailboxes.FormatV2, disclosureRequest{method: "GET", path: "/messageexchange/MAILBOX/inbox/" + id})
		if !ok {
			w.Errorf("a delivery cannot be fetched: %s", resp)
		}
		check("deliveries", withoutAddressedText(resp))
	}
}

// withoutAddressedText removes the sender's free text from a referral, a booking or a result. Its addressee gets that as
// it was written.
func withoutAddressedText(message string) string {
	if !strings.Contains(message, `"ServiceRequest"`) && !strings.Contains(message, `"Appointment"`) {
		return message
	}
	return strings.ReplaceAll(message, storyText, "")
}

// deliver processes the pending events as a node's outbox does, and returns the delivered content.
func (w *disclosureRig) deliver() string {
	var carried strings.Builder
	for ; ; w.delivered++ {
		w.mu.Lock()
		all := w.events
		w.mu.Unlock()
		if w.delivered == len(all) {
			return carried.String()
		}
		e := all[w.delivered]
		v, err := w.cluster.View(w.Context(), e.Subject, base.Freshness{})
		if err != nil {
			w.Fatal(err)
		}
		matched, err := w.outbox.Match(v, e)
		if err != nil {
			w.Error(err)
		}
		for _, d := range matched {
			n, err := events.DecodeNotice(d.Body)
			if err != nil {
				w.Fatal(err)
			}
			if strings.HasPrefix(n.Mailbox, "organisation:") {
				continue // it is for the patient's own practice, which has no mailbox here
			}
			body := n.Body
			if n.Packed {
				if body, err = events.Unpack(body); err != nil {
					w.Error(err)
				}
			}
			carried.WriteString(withoutAddressedText(fmt.Sprintf("%s %s %s\n", e.Type, d.Body, body)))
			w.letters = append(w.letters, jobapi.DeadLetter{ID: fmt.Sprint(len(w.letters)), To: string(d.To), Kind: d.Kind, Event: e.EventID, Reason: jobapi.ErrUndeliverable.Error()})
			if n.Parts != nil {
				err = w.edge.Deliverer.Fetch(w.Context(), n)
			} else {
				_, err = w.cluster.Update(w.Context(), d.To, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
					return w.outbox.Deliver(v, d.To, []jobapi.Delivery{d}, w.cluster.Time)
				})
			}
			if err != nil {
				w.Error(err)
			}
			if n.Mailbox != "" && n.Relay == nil {
				w.given = append(w.given, mailboxes.MessageID(n.Mailbox, n.ID))
			}
		}
	}
}
